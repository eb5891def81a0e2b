/** Acquires a lock, prints its fencing token and waits to lose it: `lock_holder.ts ADDRESS TTL_MS`. */
import { connect } from "../../src/client/mod.ts";

const [address = "", ttlMs] = Deno.args;
await using client = await connect(address);
const lock = await client.lock("resource", { ttlMs: Number(ttlMs) });
console.log(lock.fencingToken);
await new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
console.log(`${lock.isHeld ? "held" : "not held"}; ${lock.signal.reason.name}`);
