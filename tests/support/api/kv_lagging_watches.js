// Writes without reading its watches, then drains them up to the last write: `kv_lagging_watches.js URL`.
const WRITE_COUNT = 100;

const kv = await Deno.openKv(Deno.args[0]);
const readers = Array.from({ length: 5 }, () => kv.watch([["a"]]).getReader());
for (const reader of readers) await reader.read();
for (let count = 1; count <= WRITE_COUNT; count++) await kv.set(["a"], new Uint8Array(60_000).fill(count));
await Promise.all(readers.map(async (reader) => {
  while ((await reader.read()).value[0].value?.[0] !== WRITE_COUNT);
}));
console.log("caught up");
Deno.exit();
