import { type Client, connect } from "@drafty/drafty/client";

/** `name` keeps one limit's counts apart from another's, such as "login" and "api". */
type RateLimit = { name: string; limit: number; windowMs: number };

/** Admits `limit` requests per window. A user's first request starts the window. */
export async function admit(client: Client, { name, limit, windowMs }: RateLimit, user: string) {
  // With the window in the key, a change from a day to a minute does not have to wait for the day to end.
  return await client.increment(`rate/${name}/${windowMs}/${user}`, 1, { ttlMs: windowMs }) <= limit;
}

if (import.meta.main) {
  await using client = await connect(Deno.args);
  const login = { name: "login", limit: 3, windowMs: 10_000 };
  console.log(await admit(client, login, "ada") ? "admitted" : "too many requests");
}
