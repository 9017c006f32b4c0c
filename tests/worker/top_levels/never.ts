/** Its top level awaits what never comes. */
await new Promise(() => {});
export {};
