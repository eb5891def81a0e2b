/**
 * Increments a counter and inserts keys during failovers: `kv_counter.js URL SECONDS`. Prints JSON with the
 * acknowledged sums and inserts, the stored totals, the number of failed insert checks and the maximum
 * latency.
 */
const [url, seconds] = Deno.args;
const kv = await Deno.openKv(url);
const LOOPS = 8;
const endMs = performance.now() + Number(seconds) * 1_000;
let sums = 0;
let inserts = 0;
let rejected = 0;
let longestMs = 0;

async function loop(loopNumber) {
  for (let i = 0; performance.now() < endMs; i++) {
    const startMs = performance.now();
    await kv.atomic().sum(["count"], 1n).commit();
    sums++;
    const key = ["inserted", loopNumber, i];
    const { ok } = await kv.atomic().check({ key, versionstamp: null }).set(key, i).commit();
    inserts++;
    if (!ok) rejected++;
    longestMs = Math.max(longestMs, performance.now() - startMs);
  }
}

await Promise.all(Array.from({ length: LOOPS }, (_, number) => loop(number)));
let found = 0;
for await (const _ of kv.list({ prefix: ["inserted"] })) found++;
const { value } = await kv.get(["count"]);
console.log(JSON.stringify({ sums, count: Number(value), inserts, found, rejected, longestMs }));
kv.close();
