/** Who the user is, and the requests for the list of chats. */

export type ChatRow = { id: string; updatedAt: number; title?: string };

export const user = new URLSearchParams(location.search).get("user") ?? "guest";
export const headers = { authorization: `Bearer ${encodeURIComponent(user)}` };

export async function listChats(): Promise<ChatRow[]> {
  return (await request("GET", "")).json();
}

export async function renameChat(id: string, title: string) {
  await request("PATCH", `/${encodeURIComponent(id)}`, { title });
}

export async function deleteChat(id: string) {
  await request("DELETE", `/${encodeURIComponent(id)}`);
}

async function request(method: string, path: string, body?: object) {
  const response = await fetch(`/api/chat${path}`, {
    method,
    headers: { ...headers, "content-type": "application/json" },
    body: JSON.stringify(body),
  });
  if (!response.ok) throw new Error(await response.text());
  return response;
}
