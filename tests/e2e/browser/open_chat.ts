/** What such a page has with `openChat`. */

export * from "./sdk_chat.ts";
export { openChat } from "../../../lib/client/mod.ts";
