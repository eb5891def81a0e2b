/**
 * Takes a lock again and again, and uses what it protects: `contender.ts RESOURCE_URL TTL_MS SERVERS`.
 *
 * It uses the resource whether or not it still has the lock, as a request does that was on its way when the lock was lost.
 */
import { connect } from "../../src/client/mod.ts";

const USES = 4;
const PAUSE_UP_TO_MS = 10;
/** Longer than the cluster is ever without a leader: then the client goes on by itself. */
const TIMEOUT_MS = 60_000;

const [resource = "", ttlMs, servers = ""] = Deno.args;
await using client = await connect(servers, { timeoutMs: TIMEOUT_MS });
let known = "";
for (;;) {
  const lock = await client.lock("door", { ttlMs: Number(ttlMs) });
  for (let use = 0; use < USES; use++) {
    const query = new URLSearchParams({
      client: `${Deno.pid}`,
      token: lock.fencingToken,
      known,
      isHeld: `${lock.isHeld}`,
    });
    known = await (await fetch(`${resource}?${query}`)).text();
    await new Promise((resolve) => setTimeout(resolve, PAUSE_UP_TO_MS * Math.random()));
  }
  await lock.release();
}
