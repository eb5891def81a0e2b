import { type Client, connect } from "@drafty/drafty/client";

const IDLE_MS = 30 * 60_000;

/** Returns the session id, for a cookie with `HttpOnly`, `Secure` and `SameSite`. */
export async function logIn(client: Client, user: string, ttlMs = IDLE_MS) {
  const id = crypto.randomUUID();
  await client.put(`sessions/${id}`, user, { ttlMs });
  return id;
}

/** Returns the session's user and extends it, or undefined if it has ended. */
export async function authenticate(client: Client, id: string, ttlMs = IDLE_MS) {
  const session = await client.get(`sessions/${id}`);
  // Extend it only after a tenth of the TTL, so that most requests cost no write.
  if (session && (session.ttlMs ?? 0) < 0.9 * ttlMs) await client.touch(session.key, { ttlMs });
  return session?.text;
}

export function logOut(client: Client, id: string) {
  return client.delete(`sessions/${id}`);
}

if (import.meta.main) {
  await using client = await connect(Deno.args);
  const id = await logIn(client, "ada");
  console.log(await authenticate(client, id));
  await logOut(client, id);
}
