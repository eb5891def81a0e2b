/**
 * Takes a lock, says its token, and waits until it is lost: `lock_holder.ts ADDRESS TTL_MS`.
 */
import { connect } from "../../src/client/mod.ts";

const [address = "", ttlMs] = Deno.args;
await using client = await connect(address);
const lock = await client.lock("door", { ttlMs: Number(ttlMs) });
console.log(lock.fencingToken);
await new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
console.log(`${lock.isHeld ? "held" : "not held"}; ${lock.signal.reason.name}`);
