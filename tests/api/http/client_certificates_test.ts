/** A client certificate has the same permissions over HTTPS as on the client port. */
import { assertEquals, assertGreater, assertMatch, assertRejects } from "@std/assert";
import { formatTokenTable } from "../../../src/auth/mod.ts";
import { RpcClient, tlsPlatform, UnauthenticatedError } from "../../../src/client/mod.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import {
  FOREIGN_CA,
  issueCertificate,
  issueForSubject,
  issueModifiedCertificate,
  TRUSTED_CA,
} from "../../support/certificates.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { writeTokens } from "../../support/api/token_files.ts";
import { slowTest } from "../../support/slow.ts";

/** Only node 1 accepts common names. */
async function startCluster(stack: AsyncDisposableStack): Promise<HttpCluster> {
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
  Deno.writeTextFileSync(
    `${folder}/tokens`,
    formatTokenTable({ name: "kube", role: "admin", tokenHash: undefined, scope: undefined }),
    { append: true },
  );
  const tls = `[tls]\nca = "${folder}/ca"\ncert = "${folder}/{node}.cert"\nkey = "${folder}/{node}.key"`;
  const cluster = stack.use(
    new HttpCluster(2, `${tls}\ncommon_names = true\n[access]\ntokens = "${folder}/tokens"`),
  );
  const { config } = cluster;
  for (const node of [1, 2]) {
    const { cert, key } = await issueCertificate({ cluster: "local", node });
    write(`${node}.cert`, cert);
    write(`${node}.key`, key);
    await cluster.start(
      node,
      node === 1 ? {} : { config: { ...config, tls: { ...config.tls!, commonNames: false } } },
    );
  }
  return cluster;
}

slowTest(
  "a client certificate authenticates on the leader and on a follower, within its scope",
  async () => {
    await using stack = new AsyncDisposableStack();
    const cluster = await startCluster(stack);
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

slowTest(
  "a common name identifies only a certificate identity, over HTTP, and rejections are logged",
  async () => {
    await using stack = new AsyncDisposableStack();
    const cluster = await startCluster(stack);
    const send = async (pair: object, path = "v3/kv/put", json: object = { key: "AA==" }, node = 1) => {
      using client = Deno.createHttpClient({ caCerts: [TRUSTED_CA.cert], ...pair });
      const url = `https://localhost:${cluster.config.nodes[node - 1]!.httpPort}/${path}`;
      const headers = { "content-type": "application/json" };
      return await (await fetch(url, { client, method: "POST", headers, body: JSON.stringify(json) })).json();
    };
    const subject: Record<string, string[]>[] = [{ O: ["system:masters"] }, { CN: ["kube"] }];
    const valid = await issueForSubject(subject);
    for (const node of [1, 2]) {
      await eventually(
        "the transfer",
        WAIT_TIMEOUT_MS,
        async () => (await send(valid, "v1/transfer", { node })).leader === node,
      );
      assertGreater(Number((await send(valid)).header.revision), 1);
    }
    const rejections: [pair: object, reason: RegExp, node?: number][] = [
      [valid, /tls.common_names.*"kube"/, 2],
      [await issueForSubject([{ CN: ["shop"] }]), /no certificate identity is named "shop"/],
      [await issueForSubject(subject, { ca: FOREIGN_CA }), /not issued by a trusted CA/],
      [await issueForSubject(subject, { validFromDay: -5 }), /expired/],
      [await issueModifiedCertificate({ cluster: "other", client: "a" }, { subject }), /cluster "other"/],
      [await issueForSubject([...subject, { CN: ["other"] }]), /no node or client identity/],
      [await issueForSubject([{ CN: ["other"] }, ...subject]), /no node or client identity/],
      [await issueForSubject([{ O: ["a\nCN=kube"] }]), /no node or client identity/],
    ];
    for (const [pair, reason, node] of rejections) {
      assertEquals((await send(pair, "v3/kv/put", {}, node)).message, "etcdserver: user name is empty");
      assertMatch(cluster.log.lines().join("\n"), reason);
    }
    const platform = tlsPlatform({ ca: TRUSTED_CA.cert, ...valid }, "local");
    using client = new RpcClient({
      servers: cluster.servers.slice(0, 1),
      platform,
      timeoutMs: WAIT_TIMEOUT_MS,
    });
    await assertRejects(() => client.members(), UnauthenticatedError);
  },
);
