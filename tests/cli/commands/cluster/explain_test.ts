import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { Member } from "../../../../packraft/mod.ts";
import { LocalCluster } from "../../../../src/cli/commands/demo/local_cluster.ts";
import type { NodeReport } from "../../../../src/diagnostics/explain/cluster_reports.ts";
import { denoPlatform, nameOf, type ServerAddress } from "../../../../src/client/mod.ts";
import { silenceAt } from "../../../../src/diagnostics/explain/unreachable_reason.ts";
import { programCommand } from "../../../chaos/program.ts";
import { FakeServer, refusingAddress } from "../../../client/fake_server.ts";
import { SocketTime } from "../../../client/fake_time.ts";
import { assertSpelling, permitted } from "../../capture.ts";
import { run } from "../../patient_capture.ts";
import {
  answerOf,
  follower,
  leader,
  member,
  report,
  voters,
} from "../../../diagnostics/explain/node_reports.ts";
import { pause } from "../../../node/loopback.ts";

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
      new FakeServer((request) =>
        answerOf(request, {
          ...reportOf(node),
          configuration: { ...voters(3), index: 5, term: 1, members: [at(1), at(2), at(3)] },
        })
      ),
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

const SENTENCES = [
  "Node 1 leads term 3, for 2 min: it got 2 of 3 votes.",
  "Node 3 has been silent for 5.0 s and does not answer at ADDRESS (nothing listens there); it lags by 7 entries: it has everything up to entry 50.",
  "Node 2 follows and has everything up to entry 57.",
];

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
      assertEquals(
        out,
        [
          ...SENTENCES,
          "Node 7 is in the configuration file, but is no member of the cluster.",
          "Nothing waits.\n",
        ].join("\n").replace("ADDRESS", nameOf(missing)),
      );
      for (const { requests } of servers) {
        // Once more after the wait for the others: what was told before it is old. The status names the cluster.
        assertEquals(requests.map(({ type }) => type), ["ExplainRequest", "ExplainRequest", "StatusRequest"]);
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
      assertEquals(out, [...SENTENCES, "Nothing waits.\n"].join("\n").replace("ADDRESS", nameOf(missing)));
      const one = await run("explain", "--server", nameOf(address), "--timeout", "1s", "--node", "2");
      assertStringIncludes(one.out, "Node 2 follows node 1 in term 3, and heard from it 12 ms ago.\n");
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
      assertEquals(out.split("\n"), [
        "Node 2 follows node 1 in term 3, and heard from it 12 ms ago.",
        "It has been a follower for 2 min: node 1 leads term 3.",
        "Its log ends at entry 57, all of it on its disk; it is committed up to 57 and applied up to 57.",
        "Node 1 leads term 3, for 2 min: it got 2 of 3 votes.",
        "Node 2 follows and has everything up to entry 57.",
        "",
      ]);
      const unknown = await run("explain", "--config", config, "--timeout", "1s", "--node", "9");
      assertEquals([unknown.exitCode, unknown.err], [
        2,
        "drafty: --node 9 is not known; give one of 1, 2, 3, 7\n",
      ]);
    }),
);

netTest(
  "explain --json has the sentences, and every node's report in snake_case",
  () =>
    withNodes(reportOf, async ({ config, missing }) => {
      const { exitCode, out } = await run("explain", "--config", config, "--timeout", "1s", "--json");
      assertEquals(exitCode, 0);
      const { sentences, nodes } = JSON.parse(out);
      assertEquals(sentences[0], SENTENCES[0]);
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
        assertEquals(out.split("\n")[0], SENTENCES[0]);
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
      const refusal = (meant: string) => ({
        exitCode: 7,
        out: "",
        err: `drafty: node 1 belongs to cluster "drafty" (uid ${uid}), and the configuration is for ` +
          `cluster ${meant}; correct its addresses, or its [cluster]\n`,
      });
      for (const command of [["explain"], ["explain", "--node", "9"], ["client", "explain"]]) {
        Deno.writeTextFileSync(config, `[cluster]\nid = "shop"\n${nodes}`);
        assertEquals(await run(...command, "--config", config), refusal('"shop"'));
        Deno.writeTextFileSync(config, `[cluster]\nid_pin = "${other}"\n${nodes}`);
        assertEquals(await run(...command, "--config", config), refusal(`"drafty" (uid ${other})`));
      }
      Deno.writeTextFileSync(config, `[cluster]\nid_pin = "${uid}"\n${nodes}`);
      assertEquals((await run("explain", "--config", config)).exitCode, 0);
    }),
);

netTest("explain exits with 8 when no node answers", async () => {
  const address = nameOf(refusingAddress());
  const line =
    `No node answers at ${address} (nothing listens there): start the nodes, or check the addresses.`;
  const people = await run("explain", "--server", address, "--timeout", "1s");
  assertEquals(people, { exitCode: 8, out: "", err: `drafty: ${line}\n` });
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
  const mistakes = [
    [["explain", "2"], 'unexpected "2"; explain takes no arguments, a node is --node 2'],
    [["explain", "--node", "0"], "--node 0 is not a node number; give 1 to 65535"],
  ] as const;
  for (const [args, line] of mistakes) {
    assertEquals(await run(...args), { exitCode: 2, out: "", err: `drafty: ${line}\n` });
  }
});

Deno.test({
  name: real.named(
    "explain tells of real nodes who leads, and why nobody does before the last has begun and after kill -9 of a majority",
  ),
  ignore: !real.isAllowed,
  async fn() {
    const folder = Deno.makeTempDirSync({ prefix: "drafty-test-" });
    const nodes = new LocalCluster(folder, 3, programCommand);
    const explain = () => run("explain", "--config", `${folder}/cluster.toml`);
    try {
      for (const id of [1, 2]) nodes.start(id);
      const begun = await until(explain, (out) => out.includes("nodes 1 and 2 are there"));
      assertStringIncludes(begun, "have empty disks, and begin when every voter is there: start node 3.\n");
      assertMatch(begun, /^Node 3 does not answer at \S+ \(nothing listens there\)\.$/m);
      nodes.start(3);
      const healthy = await until(explain, (out) => out.endsWith("\nNothing waits.\n"));
      const [, first] = /^Node (\d) leads term \d+, for .*: it got [23] of 3 votes\.$/m.exec(healthy) ?? [];
      assert(first !== undefined, healthy);
      await nodes.end(Number(first), "SIGKILL");
      const second = await until(
        explain,
        (out) => /^Node \d leads/.test(out) && !out.startsWith(`Node ${first}`),
      );
      assertStringIncludes(second, `Node ${first} does not answer at 127.0.0.1:`);
      const next = /^Node (\d)/.exec(second)?.[1] ?? "";
      await nodes.end(Number(next), "SIGKILL");
      const [left] = [1, 2, 3].filter((node) => ![first, next].includes(`${node}`));
      const leaderless = await until(explain, (out) => out.includes("asks who would vote for it"));
      assertStringIncludes(
        leaderless,
        `Nobody leads: 2 of 3 voters have to reach each other, and only node ${left} answers.\n`,
      );
    } finally {
      await nodes.killAll();
      Deno.removeSync(folder, { recursive: true });
    }
  },
});

/** What is said as soon as it is what is waited for. */
async function until(explain: typeof run, isSo: (out: string) => boolean): Promise<string> {
  let out = "";
  for (const deadlineMs = performance.now() + 20_000; performance.now() < deadlineMs;) {
    ({ out } = await explain());
    if (isSo(out)) return out;
  }
  throw new Error(`not so within 20 s: ${out}`);
}
