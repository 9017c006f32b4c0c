import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { Conversation } from "./manual/conversation.tsx";

createRoot(document.getElementById("app")!).render(
  <StrictMode>
    <Conversation id={location.hash.slice(1)} />
  </StrictMode>,
);
