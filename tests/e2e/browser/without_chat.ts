/** All of the client but its functions for chats, as a bundler keeps it for a page without a chat. */

export {
  connect,
  isPulsingError,
  PulsingActorError,
  PulsingBusinessError,
  PulsingError,
  PulsingRuntimeError,
  PulsingSystemError,
  PulsingTimeoutError,
  PulsingUnsupportedError,
} from "../../../lib/client/mod.ts";
