// Copies all keys between two Deno KV databases (a file, denokv, Deno's hosted KV or drafty).
//
//     deno run --unstable-kv --allow-all copy.ts old.sqlite http://127.0.0.1:9101
//
// Existing keys are overwritten, so it can be rerun. Expiry times are lost: the API does not expose them.
const [from, to] = Deno.args;
if (from === undefined || to === undefined) {
  console.error("usage: copy.ts FROM TO");
  Deno.exit(2);
}
const source = await Deno.openKv(from);
const target = await Deno.openKv(to);

/** Ten entries of the maximum size fit within a transaction's size limit. */
const BATCH_SIZE = 10;
const MAX_IN_FLIGHT = 16;

const inFlight = new Set<Promise<unknown>>();
let atomic = target.atomic();
let count = 0;

function commit(): void {
  const write = atomic.commit().finally(() => inFlight.delete(write));
  inFlight.add(write);
  atomic = target.atomic();
}

for await (const { key, value } of source.list({ prefix: [] })) {
  atomic.set(key, value);
  if (++count % BATCH_SIZE === 0) commit();
  if (inFlight.size >= MAX_IN_FLIGHT) await Promise.race(inFlight);
  if (count % 10_000 === 0) console.error(`copied ${count} keys`);
}
commit();
await Promise.all(inFlight);
console.error(`done: copied ${count} keys`);
source.close();
target.close();
