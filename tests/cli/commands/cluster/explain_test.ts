import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Member } from "../../../../packraft/mod.ts";
import { LocalCluster } from "../../../../src/cli/commands/demo/local_cluster.ts";
import type { NodeReport } from "../../../../src/diagnostics/explain/cluster_reports.ts";
import { denoPlatform, nameOf, type ServerAddress } from "../../../../src/client/mod.ts";
import { silenceAt } from "../../../../src/diagnostics/explain/unreachable_reason.ts";
import { programCommand } from "../../../chaos/program.ts";
import { FakeServer, refusingAddress } from "../../../client/fake_server.ts";
import { SocketTime } from "../../../client/fake_time.ts";
import { assertSpelling, failureText, permitted } from "../../capture.ts";
import { run } from "../../patient_capture.ts";
import { follower, leader, member, report, voters } from "../../../diagnostics/explain/node_reports.ts";
import { pause } from "../../../node/loopback.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/explain.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("net", "read", "write");
const real = await permitted("net", "read", "write", "run");

/** Nodes that answer with these reports, at addresses that the reports know; node 3 does not run. */
async function withNodes(
  reportOf: (node: number) => NodeReport,
  body: (setting: { servers: FakeServer[]; config: string; missing: ServerAddress }) => Promise<void>,
): Promise<void> {
  const missing = refusingAddress();
  const servers: FakeServer[] = [];
  const at = (id: number): Member =>
    member(id, { clientPort: servers[id - 1]?.address.port ?? missing.port });
  for (const node of [1, 2]) {
    servers.push(
      new FakeServer(() => ({
        ...reportOf(node),
        configuration: { ...voters(3), index: 5, term: 1, members: [at(1), at(2), at(3)] },
      })),
    );
  }
  // The file is older than the membership: it knows node 1 only, and a node 7 that is none any more.
  const config = Deno.makeTempFileSync({ suffix: ".toml" });
  const nodes = [[1, servers[0]?.address.port], [7, missing.port]];
  Deno.writeTextFileSync(
    config,
    nodes.map(([id, port]) =>
      `[[nodes]]\nid = ${id}\nhost = "127.0.0.1"\npeer_port = ${id}\nclient_port = ${port}\n`
    ).join("\n"),
  );
  try {
    await body({ servers, config, missing });
  } finally {
    Deno.removeSync(config);
    await Promise.all(servers.map((server) => server.stop()));
  }
}

function netTest(sentence: string, fn: () => Promise<void>): void {
  Deno.test({ name: named(sentence), ignore: !isAllowed, fn });
}

function reportOf(node: number): NodeReport {
  return node === 1
    ? leader({ followers: [follower(2), follower(3, { silentMs: 5_000, matchIndex: 50 })] })
    : report(node);
}

netTest(
  "explain asks the members that the nodes of the configuration tell of",
  () =>
    withNodes(reportOf, async ({ servers, config, missing }) => {
      const { exitCode, out, err } = await run("explain", "--config", config, "--timeout", "1s");
      assertEquals([exitCode, err], [0, ""]);
      golden("cluster", out.replaceAll(nameOf(missing), "ADDRESS"));
      for (const { requests } of servers) {
        // Once more after the wait for the others: what was told before it is old.
        assertEquals(requests.map(({ type }) => type), ["StatusRequest", "StatusRequest"]);
      }
    }),
);

netTest(
  "explain --server finds the other nodes by itself",
  () =>
    withNodes(reportOf, async ({ servers, missing }) => {
      const address = servers[1]?.address ?? missing;
      const { exitCode, out } = await run("explain", "--server", nameOf(address), "--timeout", "1s");
      assertEquals(exitCode, 0);
      golden("discovered-cluster", out.replaceAll(nameOf(missing), "ADDRESS"));
      const one = await run("explain", "--server", nameOf(address), "--timeout", "1s", "--node", "2");
      golden("follower", one.out);
      const same = await run("client", "--server", nameOf(address), "--timeout", "1s", "explain", "2");
      assertEquals(same, one);
    }),
);

netTest(
  "explain --node tells of one node, also of one that the configuration does not know",
  () =>
    withNodes(reportOf, async ({ config }) => {
      const { exitCode, out } = await run("explain", "--config", config, "--timeout", "1s", "--node", "2");
      assertEquals(exitCode, 0);
      golden("follower", out);
      const unknown = await run("explain", "--config", config, "--timeout", "1s", "--node", "9");
      golden("unknown-node", failureText(unknown, 2));
    }),
);

netTest(
  "explain --json has the sentences, and every node's report in snake_case",
  () =>
    withNodes(reportOf, async ({ config, missing }) => {
      const { exitCode, out } = await run("explain", "--config", config, "--timeout", "1s", "--json");
      assertEquals(exitCode, 0);
      const { sentences, nodes } = JSON.parse(out);
      golden("leader", sentences[0]);
      assertEquals(nodes.map(({ node }: { node: number }) => node), [1, 2, 3, 7]);
      assertEquals(nodes[2], {
        node: 3,
        reachable: false,
        address: nameOf(missing),
        silence: "refused",
      });
      const { reachable, role, role_reason, last_applied, followers, type } = nodes[0];
      assertEquals(
        { reachable, role, role_reason, last_applied, type },
        {
          reachable: true,
          role: "leader",
          role_reason: "2 of 3 votes",
          last_applied: 57,
          type: undefined,
        },
      );
      assertSpelling({ sentences, nodes });
      assertEquals(followers[1], {
        node: 3,
        role: "voter",
        mode: "replicate",
        match_index: 50,
        silent_ms: 5_000,
      });
    }),
);

netTest(
  "these tests give a node more than the time of explain, as a busy machine needs it",
  () =>
    withNodes(reportOf, async ({ servers, config }) => {
      for (const server of servers) {
        const { handler } = server;
        server.handler = (request) => pause(50).then(() => handler(request, server));
      }
      for (const command of [["explain"], ["client", "explain"]]) {
        const { out } = await run(...command, "--config", config, "--timeout", "10ms");
        golden("leader", out.split("\n")[0] ?? "");
      }
    }),
);

netTest(
  "client explain reads the file of its token once, as a pipe needs it",
  () =>
    withNodes(reportOf, async ({ servers, config }) => {
      using stack = new DisposableStack();
      const { readTextFileSync } = Deno;
      stack.defer(() => Deno.readTextFileSync = readTextFileSync);
      const piped = ["secret"];
      Deno.readTextFileSync = (path) => path === "pipe" ? piped.pop() ?? "" : readTextFileSync(path);
      const { exitCode, err } = await run("client", "--config", config, "--token-file", "pipe", "explain");
      assertEquals([exitCode, err], [0, ""]);
      assertEquals(servers[0]?.greetings[0]?.token, "secret");
    }),
);

netTest(
  "explain does not take another cluster for the one in its file",
  () =>
    withNodes(reportOf, async ({ config }) => {
      const nodes = Deno.readTextFileSync(config);
      const [uid, other] = ["0123456789abcdef0123456789abcdef", "f".repeat(32)];
      for (const command of [["explain"], ["explain", "--node", "9"], ["client", "explain"]]) {
        Deno.writeTextFileSync(config, `[cluster]\nid = "shop"\n${nodes}`);
        golden("wrong-cluster-id", failureText(await run(...command, "--config", config), 7));
        Deno.writeTextFileSync(config, `[cluster]\nexpected_uid = "${other}"\n${nodes}`);
        golden("wrong-cluster-uid", failureText(await run(...command, "--config", config), 7));
      }
      Deno.writeTextFileSync(config, `[cluster]\nexpected_uid = "${uid}"\n${nodes}`);
      assertEquals((await run("explain", "--config", config)).exitCode, 0);
    }),
);

netTest("explain exits with 8 when no node answers", async () => {
  const address = nameOf(refusingAddress());
  const people = await run("explain", "--server", address, "--timeout", "1s");
  const line = failureText(people, 8).slice("drafty: ".length, -1);
  golden("unreachable", people.err.replaceAll(address, "ADDRESS"));
  const { exitCode, out } = await run("explain", "--server", address, "--timeout", "1s", "--json");
  assertEquals(exitCode, 8);
  assertEquals(JSON.parse(out), {
    sentences: [line],
    nodes: [{ node: null, reachable: false, address: address, silence: "refused" }],
  });
});

netTest("silenceAt() tells why there is no answer", async () => {
  using mute = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const time = new SocketTime();
  assertEquals(await silenceAt({ host: "127.0.0.1", port: mute.addr.port }, time), "slow");
  assertEquals(await silenceAt(refusingAddress(), time), "refused");
  assertEquals(await silenceAt({ host: "nowhere.invalid", port: 1 }, time), "unresolvable");
  const lost = (_: ServerAddress, signal: AbortSignal) =>
    new Promise<never>((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
  assertEquals(await silenceAt(refusingAddress(), { ...denoPlatform(), connect: lost }), "silent");
});

netTest("explain refuses what makes no sense", async () => {
  golden("positional-node", failureText(await run("explain", "2", "3"), 2));
  golden("invalid-node", failureText(await run("explain", "--node", "0"), 2));
});

Deno.test({
  name: real.named(
    "explain tells of real nodes who leads, and why nobody does before the last has begun and after kill -9 of a majority",
  ),
  ignore: !real.isAllowed,
  async fn() {
    const folder = Deno.makeTempDirSync({ prefix: "drafty-test-" });
    const nodes = new LocalCluster(folder, 3, programCommand);
    const config = `${folder}/cluster.toml`;
    try {
      for (const id of [1, 2]) nodes.start(id);
      const waiting = await explainWhen(config, (reports) => reports.length === 2);
      golden("bootstrap", waiting.sentences);
      nodes.start(3);
      // Once it has settled, the real cluster ends its explanation like the idle fake one.
      await withNodes(reportOf, async (fake) => {
        const idle = (await explainWhen(fake.config, () => true)).sentences.at(-1);
        await explainWhen(config, (_, sentences) => sentences.at(-1) === idle);
      });
      for (const running of [3, 2]) {
        const { reports, sentences } = await explainWhen(
          config,
          (reports) =>
            reports.length === running && reports.some(({ role }) => role === "leader") &&
            reports.every(({ role, last_applied }) => role !== "rejoining" && last_applied > 0),
        );
        const elected = reports.find(({ role }) => role === "leader");
        assert(elected);
        assertMatch(sentences[0] ?? "", new RegExp(`^Node ${elected.node} .*\\b[23] of 3\\b`));
        assertEquals(sentences.join().includes("ADDRESS"), running < 3, "only a stopped node is unreachable");
        await nodes.end(elected.node, "SIGKILL");
      }
      const { reports: [survivor], sentences: [summary = ""] } = await explainWhen(
        config,
        ([only]) => /^pre_?candidate$/i.test(only?.role ?? ""),
      );
      golden("no-quorum", summary.replace(`node ${survivor?.node}`, "node SURVIVOR"));
    } finally {
      await nodes.killAll();
      Deno.removeSync(folder, { recursive: true });
    }
  },
});

interface JsonReport {
  readonly node: number;
  readonly reachable: boolean;
  readonly role: string;
  readonly last_applied: number;
}

/** Polls `explain --json` until the reports of the reachable nodes satisfy `condition`. */
async function explainWhen(
  config: string,
  condition: (reports: JsonReport[], sentences: string[]) => boolean,
) {
  let out = "";
  for (const deadlineMs = performance.now() + 20_000; performance.now() < deadlineMs;) {
    out = (await run("explain", "--config", config, "--json")).out.replace(/127\.0\.0\.1:\d+/g, "ADDRESS");
    const { nodes, sentences }: { nodes: JsonReport[]; sentences: string[] } = JSON.parse(out);
    const reports = nodes.filter(({ reachable }) => reachable);
    if (condition(reports, sentences)) return { reports, sentences };
  }
  throw new Error(`not so within 20 s: ${out}`);
}
