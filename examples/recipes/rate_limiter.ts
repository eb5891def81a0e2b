import { type Client, connect } from "@drafty/drafty/client";

/** Admits `limit` requests per window. A user's first request starts the window. */
export async function admit(client: Client, user: string, limit: number, windowMs: number) {
  return await client.increment(`rate/${user}`, 1, { ttlMs: windowMs }) <= limit;
}

if (import.meta.main) {
  await using client = await connect(Deno.args);
  console.log(await admit(client, "ada", 3, 10_000) ? "admitted" : "too many requests");
}
