/** The process of `startOld`: starts a program, and prints the address that takes its calls. */

const host = (await import(Deno.args[0]!)).start();

Deno.serve({
  hostname: "127.0.0.1",
  port: 0,
  // deno-lint-ignore no-console -- the first line is what the test waits for
  onListen: ({ hostname, port }) => console.log(`${hostname}:${port}`),
}, async (request) => {
  const { method, args } = await request.json();
  try {
    return Response.json({ value: await host[method](...args) });
  } catch (error) {
    const { message, kind, retryable } = Object(error);
    return Response.json({ error: { message, kind, retryable } });
  }
});
