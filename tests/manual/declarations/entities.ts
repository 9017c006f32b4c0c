export declare class Room {
  state: { messages: string[] };
}
