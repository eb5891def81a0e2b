/** Prints the values stored by `kv_suite.js`, using the npm client: `kv_values.js URL`. */
import { inspect } from "node:util";
const { openKv } = await import(process.env.KV_MODULE);
const kv = await openKv(process.argv[2]);
for await (const { key, value } of kv.list({ prefix: ["values"] })) {
  console.log(key[1], inspect(value, { maxStringLength: 50 }));
}
kv.close();
