// The two calls of the OpenAI API that the page makes.

/** Yields the chunks of an answer. Throws unless the answer is complete. */
export async function* chat(messages, signal) {
  const body = { model: "chat", messages, stream: true, stream_options: { include_usage: true } };
  const response = await post("v1/chat/completions", body, signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    const lines = (rest + read.value).split("\n");
    rest = lines.pop();
    for (const line of lines.filter((line) => line.startsWith("data: "))) {
      if (line === "data: [DONE]") return;
      const chunk = JSON.parse(line.slice("data: ".length));
      if (chunk.error) throw new Error(chunk.error.message);
      yield chunk;
    }
  }
  throw new Error("The connection closed before the answer was complete");
}

/** Returns one vector for each text. */
export async function embed(input) {
  const response = await post("v1/embeddings", { model: "embedder", input });
  return (await response.json()).data.map(({ embedding }) => embedding);
}

async function post(path, body, signal) {
  const headers = { "content-type": "application/json" };
  const response = await fetch(path, {
    method: "POST",
    headers,
    body: JSON.stringify(body),
    signal,
  });
  if (!response.ok) throw new Error((await response.json()).error.message);
  return response;
}
