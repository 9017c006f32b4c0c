/** What a page of a chat takes from the AI SDK, through the `Chat` of its framework. */

export { AbstractChat } from "ai";
