/**
 * `writer.js SERVER...` writes new keys until the file `stop` exists, and prints each one that is acknowledged. It exits
 * with an error if a write fails. Its directory holds `admin.token` and `tls/ca.pem`.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { RpcClient } from "../../../src/client/mod.ts";

using client = new RpcClient({
  servers: Deno.args.map((server) => ({ host: server.split(":")[0]!, port: Number(server.split(":")[1]) })),
  token: Deno.readTextFileSync("admin.token").trim(),
  tls: { ca: Deno.readTextFileSync("tls/ca.pem") },
  timeoutMs: 60_000,
});
while (!existsSync("stop")) {
  const key = crypto.randomUUID();
  await client.put(key, key);
  console.log(key);
  await new Promise((resolve) => setTimeout(resolve, 10));
}
