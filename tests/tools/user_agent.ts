/** Lets a test pass for another runtime or version. */

/** Sets `navigator.userAgent` until the result is disposed. */
export function pretendUserAgent(value: string): Disposable {
  const own = Object.getOwnPropertyDescriptor(navigator, "userAgent");
  Object.defineProperty(navigator, "userAgent", { value, configurable: true });
  return {
    [Symbol.dispose]() {
      if (own === undefined) Reflect.deleteProperty(navigator, "userAgent");
      else Object.defineProperty(navigator, "userAgent", own);
    },
  };
}
