/** A client certificate has the same permissions over HTTPS as on the client port. */
import { assertEquals } from "@std/assert";
import { testOnProcesses } from "../chaos/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../chaos/waiting.ts";
import { FOREIGN_CA, issueCertificate, TRUSTED_CA } from "../platform/deno/certificates.ts";
import { HttpCluster } from "./http_node.ts";
import { writeTokens } from "./token_files.ts";

testOnProcesses(
  "a client certificate authenticates on the leader and on a follower, within its scope",
  async () => {
    await using stack = new AsyncDisposableStack();
    const folder = Deno.makeTempDirSync({ prefix: "drafty-https-" });
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const write = (name: string, text: string) =>
      Deno.writeTextFileSync(`${folder}/${name}`, text, { mode: 0o600 });
    write("ca", TRUSTED_CA.cert);
    await writeTokens(`${folder}/tokens`, [{
      name: "shop",
      role: "write",
      token: "secret",
      prefix: "shop/",
    }]);
    const tls = `[tls]\nca = "${folder}/ca"\ncert = "${folder}/{node}.cert"\nkey = "${folder}/{node}.key"`;
    const cluster = stack.use(new HttpCluster(2, `${tls}\n[access]\ntokens = "${folder}/tokens"`));
    for (const node of [1, 2]) {
      const { cert, key } = await issueCertificate({ cluster: "local", node });
      write(`${node}.cert`, cert);
      write(`${node}.key`, key);
      await cluster.start(node);
    }
    const shop = { cluster: "local", client: "shop" };
    for (const { id, httpPort } of cluster.config.nodes) {
      const send = async (pair: object, method: string, path: string, headers = {}) => {
        using client = Deno.createHttpClient({ caCerts: [TRUSTED_CA.cert], ...pair });
        const response = await fetch(`https://localhost:${httpPort}/v1/${path}`, { client, method, headers });
        return { status: response.status, json: await response.json() };
      };
      const valid = await issueCertificate(shop);
      assertEquals((await send(valid, "PUT", "kv/shop/a")).status, 200);
      for (const method of ["GET", "PUT"]) assertEquals((await send(valid, method, "kv/other")).status, 403);
      await eventually("both nodes to report", WAIT_TIMEOUT_MS, async () => {
        const statuses: { role: unknown }[] = (await send(valid, "GET", "status")).json;
        return statuses.filter(({ role }) => role !== null).length === 2;
      });
      assertEquals((await send({}, "GET", "whoami", { token: "secret" })).json.name, "shop");
      const invalid = [
        {},
        await issueCertificate(shop, { ca: FOREIGN_CA }),
        await issueCertificate({ ...shop, cluster: "other" }),
        await issueCertificate({ ...shop, client: "unknown" }),
      ];
      for (const pair of invalid) assertEquals((await send(pair, "GET", "whoami")).status, 401);
      assertEquals((await cluster.get(id, "/healthz")).status, 400, "plaintext");
    }
  },
);
