import { createApp } from "vue";
import Conversation from "./manual/conversation.vue";

createApp(Conversation, { id: location.hash.slice(1) }).mount("#app");
