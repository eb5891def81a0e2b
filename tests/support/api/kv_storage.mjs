/** Exercises unstorage's Deno KV driver: `kv_storage.mjs URL`. */
const isDeno = typeof Deno !== "undefined";
// Imported dynamically: the test installs the package next to a copy of this script.
const library = "unstorage";
const { createStorage } = await import(library);
const { default: driver } = await import(`${library}/drivers/${isDeno ? "deno-kv" : "deno-kv-node"}`);
const storage = createStorage({ driver: driver({ path: (isDeno ? Deno.args : process.argv.slice(2))[0] }) });

await storage.setItem("users:1", { name: "Ada" });
await storage.setItem("users:2", { name: "Grace" }, { ttl: 3_600 });
await storage.setItemRaw("picture", new Uint8Array([1, 2, 3]));
const seen = [
  await storage.getItem("users:1"),
  await storage.hasItem("users:2"),
  await storage.hasItem("users:3"),
  await storage.getItemRaw("picture"),
  (await storage.getKeys()).sort(),
  (await storage.getItems(["users:1", "users:2"])).map(({ value }) => value.name),
];
await storage.removeItem("users:1");
seen.push(await storage.getKeys("users"));
await storage.clear();
seen.push(await storage.getKeys());
console.log(JSON.stringify(seen));
await storage.dispose();
