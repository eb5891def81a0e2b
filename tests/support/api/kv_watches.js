/** `kv_watches.js URL COUNT`: opens watches on one `Deno.Kv`. Writes each input, and prints it once all have seen it. */
const [url, count] = Deno.args;
const kv = await Deno.openKv(url);
const watches = Array.from({ length: Number(count) }, (_, i) => kv.watch([["shared"], [i]]).getReader());
await Promise.all(watches.map((watch) => watch.read()));
for await (const text of Deno.stdin.readable.pipeThrough(new TextDecoderStream())) {
  await kv.set(["shared"], text);
  await Promise.all(watches.map(async (watch) => {
    // A watch repeats the current value when it reconnects.
    while ((await watch.read()).value[0].value !== text);
  }));
  console.log(text);
}
