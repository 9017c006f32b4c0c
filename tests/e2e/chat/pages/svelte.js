import { mount } from "svelte";
import Conversation from "./manual/conversation.svelte";

const target = document.getElementById("app");
mount(Conversation, { target, props: { id: location.hash.slice(1) } });
