/**
 * Repeatedly acquires a lock and accesses the resource it protects: `contender.ts RESOURCE_URL TTL_MS
 * SERVERS`.
 *
 * It accesses the resource even after losing the lock, like a request that was already in flight. Before each
 * access, it appends its fencing token to a list in the cluster, with a fenced write.
 */
import { connect, type Lock, RejectedError } from "../../../src/client/mod.ts";
import { FENCED_PREFIX } from "./fenced_resource.ts";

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
    const isRejected = await appendToken(lock);
    const query = new URLSearchParams({
      client: `${Deno.pid}`,
      token: lock.fencingToken,
      known,
      isHeld: `${lock.isHeld}`,
      isRejected: `${isRejected}`,
    });
    known = await (await fetch(`${resource}?${query}`)).text();
    await new Promise((resolve) => setTimeout(resolve, MAX_THINK_TIME_MS * Math.random()));
  }
  await lock.release();
}

/** Resolves to true if the write was sent, and the cluster rejected it. */
async function appendToken(lock: Lock): Promise<boolean> {
  const isSent = lock.isHeld;
  try {
    await client.atomic().setVersionstamped(FENCED_PREFIX, lock.fencingToken).commit({ fence: lock });
    return false;
  } catch (error) {
    if (error instanceof RejectedError && error.reason === "lockNotHeld") return isSent;
    throw error;
  }
}
