/** Makes 2,000 concurrent calls with the npm client, and prints how many keys they wrote. */
import process from "node:process";
import { createSecureContext } from "node:tls";

// Imported dynamically: the test installs the packages next to a copy of this script.
const [{ openKv }, { Agent, setGlobalDispatcher }] = await Promise.all(
  ["@deno/kv", "undici"].map((name) => import(name)),
);

// Each call still opens a connection. On a busy host, Node needs longer for that than its own connect timeout.
setGlobalDispatcher(new Agent({ connect: { timeout: 0, secureContext: createSecureContext() } }));
const kv = await openKv(process.argv[2], { accessToken: process.env.DENO_KV_ACCESS_TOKEN });
await kv.get(["connect"]);
await Promise.all(Array.from({ length: 2_000 }, (_, i) => kv.set(["burst", i], i)));
let count = 0;
for await (const { key, value } of kv.list({ prefix: ["burst"] })) if (key[1] === value) count++;
console.log(count);
process.exit(0); // don't wait for idle connections to time out
