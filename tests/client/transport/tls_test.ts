/** Clients of real nodes over TLS, with and without certificates of their own. */
import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { tokenText } from "../../../src/auth/mod.ts";
import {
  type ClientOptions,
  connect,
  RequestError,
  RpcClient,
  type TlsOptions,
  tlsPlatform,
  UnauthenticatedError,
} from "../../../src/client/mod.ts";
import { parseClusterConfig } from "../../../src/config/mod.ts";
import { silenceAt } from "../../../src/diagnostics/explain/unreachable_reason.ts";
import { startNode } from "../../../src/server/mod.ts";
import type { RunningNode } from "../../../src/node/mod.ts";
import { freePorts } from "../../../src/platform/deno/net/free_ports.ts";
import { testOnProcesses } from "../../chaos/registration.ts";
import { HOST, pause, testOnLoopback, until } from "../../node/loopback.ts";
import { certified, CLUSTER, FOREIGN, HOME, type Wish } from "../../platform/deno/certificates.ts";
import { redact } from "../../node/redact.ts";
import { RecordedLog } from "../../node/recorded_log.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/tls.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** A cluster of three nodes in this process. */
class TlsCluster implements AsyncDisposable {
  readonly directory = Deno.makeTempDirSync({ prefix: "drafty-tls-" });
  readonly log = new RecordedLog();
  readonly nodes: RunningNode[] = [];
  readonly ports = freePorts(HOST, 9);

  /** @param access the text of a token file */
  async start(settings = "", wish: Wish = {}, access?: string): Promise<void> {
    Deno.writeTextFileSync(`${this.directory}/ca.pem`, HOME.cert);
    const text = [1, 2, 3].map((id) =>
      `[[nodes]]\nid = ${id}\nhost = "${HOST}"\npeer_port = ${this.port(id, 0)}\nclient_port = ${
        this.port(id, 1)
      }\nhttp_port = ${this.port(id, 2)}\n`
    ).join("");
    const tls = ["ca = ", "cert = {node}", "key = {node}"].map((line) => {
      const [name = "", file = ""] = line.split(" = ");
      return `${name} = "${this.directory}/${file || "ca"}.${name === "key" ? "key" : "pem"}"\n`;
    }).join("");
    if (access !== undefined) Deno.writeTextFileSync(`${this.directory}/tokens`, access, { mode: 0o600 });
    const tokens = access === undefined ? "" : `[access]\ntokens = "${this.directory}/tokens"\n`;
    const config = parseClusterConfig(
      `[cluster]\nid = "${CLUSTER}"\n${tokens}[tls]\n${tls}${settings}\n${text}`,
      "the test",
    );
    await Promise.all([1, 2, 3].map(async (node) => {
      await this.certify(node, wish);
      const dataDirectory = `${this.directory}/data/${node}`;
      const log = this.log.write;
      this.nodes.push(await startNode({ config, node, dataDirectory, isNewCluster: true, log }));
    }));
  }

  async certify(node: number, wish: Wish = {}): Promise<void> {
    const { cert, key } = await certified({ cluster: CLUSTER, node }, wish);
    Deno.writeTextFileSync(`${this.directory}/${node}.key`, key, { mode: 0o600 });
    Deno.writeTextFileSync(`${this.directory}/${node}.pem`, cert);
  }

  port(node: number, which: number): number {
    return this.ports[(node - 1) * 3 + which] ?? 0;
  }

  options(tls: TlsOptions | undefined, more: Partial<ClientOptions> = {}): ClientOptions {
    const servers = [1, 2, 3].map((id) => ({ host: HOST, port: this.port(id, 1) }));
    return { servers, timeoutMs: 20_000, ...(tls === undefined ? {} : { tls }), ...more };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()));
    await pause(20);
    Deno.removeSync(this.directory, { recursive: true });
  }
}

testOnLoopback(
  "a cluster with TLS serves clients that trust its authority, and tells others what is missing",
  async () => {
    await using cluster = new TlsCluster();
    await cluster.start();
    const store = await connect(cluster.options({ ca: HOME.cert }));
    await store.put("colour", "green");
    assertEquals((await store.get("colour"))?.text, "green");
    store.close();

    const failureOf = async (options: ClientOptions) => {
      using client = new RpcClient(options);
      return (await assertRejects(() => client.ping(), Error)).message;
    };
    const brief = { timeoutMs: 700 };
    golden("plaintext", redact(await failureOf(cluster.options(undefined, brief))));
    assertMatch(
      await failureOf(cluster.options({ ca: FOREIGN.cert }, brief)),
      /tls\.ca/,
    );
    assertMatch(
      await failureOf(cluster.options({ ca: HOME.cert }, { ...brief, cluster: { id: "away" } })),
      /"home".*"away"/,
    );

    const silence = await silenceAt(
      { host: HOST, port: cluster.port(1, 1) },
      tlsPlatform({ ca: FOREIGN.cert }),
    );
    assertEquals(silence, "untrusted");

    using http = Deno.createHttpClient({ caCerts: [HOME.cert] });
    const url = `https://localhost:${cluster.port(2, 2)}/healthz`;
    assertEquals((await fetch(url, { client: http }).then((response) => response.text())).length > 0, true);
  },
);

testOnLoopback(
  "nodes take new certificates while they run, of another authority too, at all three ports",
  async () => {
    await using cluster = new TlsCluster();
    await cluster.start();
    const both = HOME.cert + FOREIGN.cert;
    const store = await connect(cluster.options({ ca: both }));
    const reloads = () => cluster.log.count({ event: "certificate_reloaded" });
    const changeAll = async (what: string, change: (node: number) => Promise<void> | void) => {
      const before = reloads();
      for (const node of [1, 2, 3]) await change(node);
      await until(() => reloads() >= before + 3, what, 20_000);
      await store.put("step", what);
    };
    await changeAll("they trust both", () => Deno.writeTextFileSync(`${cluster.directory}/ca.pem`, both));
    await changeAll("they have new certificates", (node) => cluster.certify(node, { authority: FOREIGN }));
    await changeAll(
      "they trust the new one",
      () => Deno.writeTextFileSync(`${cluster.directory}/ca.pem`, FOREIGN.cert),
    );
    store.close();
    const after = await connect(cluster.options({ ca: FOREIGN.cert }));
    assertEquals((await after.get("step"))?.text, "they trust the new one");
    after.close();
    using http = Deno.createHttpClient({ caCerts: [FOREIGN.cert] });
    const answer = () => fetch(`https://localhost:${cluster.port(1, 2)}/healthz`, { client: http });
    assertEquals((await (await answer()).text()).length > 0, true);
  },
);

Deno.test("tls takes the text of files and not their paths, and a certificate only with its key", () => {
  const servers = [{ host: HOST, port: 1 }];
  const open = (tls: TlsOptions) => () => new RpcClient({ servers, tls }).close();
  golden("ca-not-pem", assertThrows(open({ ca: "tls/ca.pem" }), Error).message);
  golden("missing-key", assertThrows(open({ ca: HOME.cert, cert: HOME.cert }), Error).message);
});

testOnLoopback(
  "a client that is known by its certificate is served, and another is told what is wrong with its own",
  async () => {
    await using cluster = new TlsCluster();
    await cluster.start(
      "",
      {},
      tokenText({ name: "web", role: "read", tokenHash: undefined, scope: undefined }),
    );
    const pingAs = async (client: string | undefined, wish?: Wish) => {
      const own = client === undefined ? {} : await certified({ cluster: CLUSTER, client }, wish);
      using asker = new RpcClient(cluster.options({ ca: HOME.cert, ...own }));
      await asker.ping();
    };
    const refusalOf = async (...who: Parameters<typeof pingAs>) =>
      (await assertRejects(() => pingAs(...who), UnauthenticatedError)).message;

    await pingAs("web");
    golden("expired", redact(await refusalOf("web", { fromDay: -5 })));
    golden("untrusted-ca", redact(await refusalOf("web", { authority: FOREIGN })));
    golden("unknown-client", redact(await refusalOf("shop")));
    golden("no-certificate", redact(await refusalOf(undefined)));
  },
);

testOnLoopback(
  "a client whose key is not that of its certificate is told so, not to look at the nodes",
  async () => {
    const owner = { cluster: CLUSTER, client: "web" };
    const [own, other] = await Promise.all([certified(owner), certified(owner)]);
    const servers = [{ host: HOST, port: 1 }];
    for (const pair of [{ cert: own.cert, key: other.key }, { cert: own.key, key: own.cert }]) {
      using client = new RpcClient({ servers, tls: { ca: HOME.cert, ...pair } });
      golden(
        "mismatched-key",
        redact((await assertRejects(() => client.put("k", "v"), RequestError)).message),
      );
    }
  },
);

testOnProcesses(
  "a client checks its servers also where the environment switches that off for others",
  async () => {
    await using cluster = new TlsCluster();
    await cluster.start();
    const program = `
    import { RpcClient } from ${JSON.stringify(import.meta.resolve("../../../src/client/mod.ts"))};
    using client = new RpcClient(${
      JSON.stringify(cluster.options({ ca: FOREIGN.cert }, { timeoutMs: 2_000 }))
    });
    console.log(await client.ping().then(() => "served", (error) => error.code));`;
    const env = { NODE_TLS_REJECT_UNAUTHORIZED: "0" };
    const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["eval", "--ext=ts", program], env })
      .output();
    assertEquals(new TextDecoder().decode(stdout), "unreachable\n");
  },
);
