/**
 * Repeatedly acquires a lock and accesses the resource it protects: `contender.ts RESOURCE_URL TTL_MS
 * SERVERS`.
 *
 * It accesses the resource even after losing the lock, like a request that was already in flight.
 */
import { connect } from "../../../src/client/mod.ts";

const USES = 4;
const MAX_THINK_TIME_MS = 10;
/** Longer than any leaderless period, so that the client's retries always succeed. */
const TIMEOUT_MS = 60_000;

const [resource = "", ttlMs, servers = ""] = Deno.args;
await using client = await connect(servers, { timeoutMs: TIMEOUT_MS });
let known = "";
for (;;) {
  const lock = await client.lock("resource", { ttlMs: Number(ttlMs) });
  for (let use = 0; use < USES; use++) {
    const query = new URLSearchParams({
      client: `${Deno.pid}`,
      token: lock.fencingToken,
      known,
      isHeld: `${lock.isHeld}`,
    });
    known = await (await fetch(`${resource}?${query}`)).text();
    await new Promise((resolve) => setTimeout(resolve, MAX_THINK_TIME_MS * Math.random()));
  }
  await lock.release();
}
