/**
 * Counts in a database while its nodes die: `kv_counter.js URL SECONDS`. Prints, as JSON, what it was told: how many sums
 * and inserts were done, what the counter is, how many of the inserts claimed that the key was there, and the longest wait.
 */
const [url, seconds] = Deno.args;
const kv = await Deno.openKv(url);
const LOOPS = 8;
const endMs = performance.now() + Number(seconds) * 1_000;
let [sums, inserts, refused, longestMs] = [0, 0, 0, 0];

async function loop(loopNumber) {
  for (let i = 0; performance.now() < endMs; i++) {
    const beganMs = performance.now();
    await kv.atomic().sum(["count"], 1n).commit();
    sums++;
    const key = ["inserted", loopNumber, i];
    const { ok } = await kv.atomic().check({ key, versionstamp: null }).set(key, i).commit();
    inserts++;
    if (!ok) refused++;
    longestMs = Math.max(longestMs, performance.now() - beganMs);
  }
}

await Promise.all(Array.from({ length: LOOPS }, (_, number) => loop(number)));
let found = 0;
for await (const _ of kv.list({ prefix: ["inserted"] })) found++;
const { value } = await kv.get(["count"]);
console.log(JSON.stringify({ sums, count: Number(value), inserts, found, refused, longestMs }));
kv.close();
