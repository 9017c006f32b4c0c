// The naive bank makes five mistakes. Each is one `if` in the code, next to its remedy.
export const MISTAKES = [
  "no key check", // an account books a repeated request again
  "state in memory", // an account forgets its bookings at a restart
  "no durable intent", // a teller forgets a transfer between the debit and the credit
  "trusts the leader", // whoever believes to be the leader pays interest under a key of its own
  "trusts the topic", // the overview knows only what the topic brings
] as const;

export type Mistakes = ReadonlySet<typeof MISTAKES[number]>;
