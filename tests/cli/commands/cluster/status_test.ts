import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { askingOf } from "../../../../src/cli/commands/client/client_targets.ts";
import { endOfError, sentenceOf } from "../../../../src/cli/errors.ts";
import { status } from "../../../../src/cli/commands/cluster/status_command.ts";
import { nameOf } from "../../../../src/client/mod.ts";
import type { NodeReport } from "../../../../src/diagnostics/explain/cluster_reports.ts";
import { clusterStatuses } from "../../../../src/diagnostics/explain/node_status.ts";
import { freePorts } from "../../../../src/platform/deno/net/free_ports.ts";
import { FakeServer, refusingAddress } from "../../../client/fake_server.ts";
import { SocketTime } from "../../../client/fake_time.ts";
import { type Captured, failureText, permitted, SILENT_IO } from "../../capture.ts";
import { run, runWith } from "../../patient_capture.ts";
import { follower, leader, member, report, voters } from "../../../diagnostics/explain/node_reports.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/status.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("net", "read", "write");

interface Setting {
  readonly config: string;
  /** Node 1, which leads. */
  readonly first: FakeServer;
}

/**
 * The members are nodes 1 to 3: node 2 does not run, node 3 is a learner that the file does not know. The file has nodes
 * 6 and 7 too, which are no members, and of which node 7 runs.
 */
function statusTest(sentence: string, body: (setting: Setting) => Promise<void>): void {
  Deno.test({
    name: named(sentence),
    ignore: !isAllowed,
    async fn() {
      const ports = new Map<number, number>();
      const servers = new Map<number, FakeServer>();
      const at = (id: number) => ({ clientPort: servers.get(id)?.address.port ?? ports.get(id) ?? 1 });
      const start = (node: number, answer: NodeReport) => {
        const server = new FakeServer(() => {
          const members = [member(1, at(1)), member(2, at(2)), member(3, { ...at(3), role: "learner" })];
          return ({
            ...answer,
            configuration: { ...voters(3), index: 9, term: 2, members },
          });
        });
        servers.set(node, server);
        return server;
      };
      const first = start(1, leader({ leader: 1 }));
      start(3, report(3, { lastApplied: 50, commitIndex: 51 }));
      start(
        7,
        report(7, { role: "rejoining", leader: 0, term: 0, lastLogIndex: 0, commitIndex: 0, lastApplied: 0 }),
      );
      // Only now: a port that was free before may be that of a server.
      for (const [at, port] of freePorts("127.0.0.1", 2).entries()) ports.set([2, 6][at] ?? 0, port);
      const config = Deno.makeTempFileSync({ suffix: ".toml" });
      const known = [1, 2, 6, 7].map((id) =>
        `[[nodes]]\nid = ${id}\nhost = "127.0.0.1"\npeer_port = ${id}\nclient_port = ${at(id).clientPort}\n`
      );
      Deno.writeTextFileSync(config, known.join("\n"));
      try {
        await body({ config, first });
      } finally {
        Deno.removeSync(config);
        await Promise.all([...servers.values()].map((server) => server.stop()));
      }
    },
  });
}

/**
 * Runs `client status --timeout 1s` with these options, and expects it to fail. The time for an answer passes only when
 * the test says so: on a busy machine, even the first one may take more than that second.
 */
async function waitInVain(options: Record<string, string>, time = new SocketTime()): Promise<Captured> {
  const values = new Map(Object.entries({ timeout: "1s", ...options }));
  const given = { positionals: [], flags: new Set<string>(), values };
  const asking = askingOf(given, undefined, {});
  using _client = asking.client;
  let out = "";
  const io = { ...SILENT_IO, out: (text: string | Uint8Array) => out += text };
  const context = { ...asking, credentials: { platform: time }, io, isJson: false, given };
  const end = endOfError(await assertRejects(() => status(context)));
  return { exitCode: end.exitCode, out, err: sentenceOf(end, false) };
}

/** Gives a busy machine time. */
function waitUntilHealthy(config: string): Promise<Captured> {
  return run("client", "--config", config, "status", "--wait", "healthy", "--timeout", "60s");
}

function cellsOf(table: string): string[][] {
  return table.trimEnd().split("\n").map((line) => line.trim().split(/ {2,}/));
}

statusTest(
  "client status shows all members, also those out of reach, and others that answer",
  async ({ config }) => {
    const { exitCode, out, err } = await run("client", "--config", config, "--timeout", "1s", "status");
    assertEquals([exitCode, err], [0, ""]);
    golden("all-members", out);
  },
);

statusTest("client status --json has null for what is not known", async ({ config }) => {
  const { out } = await run("client", "--config", config, "--timeout", "1s", "--json", "status");
  const [first, second, third, seventh] = JSON.parse(out);
  assertEquals(first, {
    node: 1,
    reachable: true,
    rejection: null,
    cluster: "drafty",
    cluster_uid: "0123456789abcdef0123456789abcdef",
    member: "voter",
    role: "leader",
    term: 3,
    last_log_index: 57,
    commit_index: 57,
    last_applied: 57,
    leader: 1,
    silent_followers: [],
    version: "0.1.0",
    machine: null,
    machine_version: null,
    needs_version: null,
    uptime_ms: 3_600_000,
    keys: 2,
    bytes: 300,
    free_bytes: 41_000_000_000,
    write_obstacle: "none",
  });
  assertEquals(second, {
    node: 2,
    reachable: false,
    rejection: null,
    cluster: null,
    cluster_uid: null,
    member: "voter",
    role: null,
    term: null,
    last_log_index: null,
    commit_index: null,
    last_applied: null,
    leader: null,
    silent_followers: null,
    version: null,
    machine: null,
    machine_version: null,
    needs_version: null,
    uptime_ms: null,
    keys: null,
    bytes: null,
    free_bytes: null,
    write_obstacle: null,
  });
  assertEquals([third.member, seventh.member, seventh.leader], ["learner", null, null]);
});

statusTest("client status of one node asks and shows no other", async ({ config, first }) => {
  const server = nameOf(first.address);
  for (const options of [["--server", server], ["--config", config, "--node", "1"]]) {
    const { exitCode, out } = await run("client", ...options, "status");
    assertEquals(exitCode, 0);
    golden("one-node", out);
  }
  assertEquals(first.requests.length, 2);
});

statusTest(
  "client status names the version that the log needs, once the level is raised",
  async ({ first }) => {
    const configuration = { ...report(1).configuration, levels: ["0.2.0", "0.3.0"] };
    first.handler = () => report(1, { configuration });
    const status = (...flags: string[]) =>
      run("client", "--server", nameOf(first.address), ...flags, "status");
    golden("required-version", (await status()).out);
    assertEquals(JSON.parse((await status("--json")).out)[0].needs_version, "0.3.0");
  },
);

statusTest("client status exits with 8 when no node answers", async () => {
  const server = nameOf(refusingAddress());
  const { exitCode, out, err } = await run("client", "--server", server, "--timeout", "1s", "status");
  assertEquals(exitCode, 8);
  golden("unreachable-table", out);
  golden("unreachable", err.replaceAll(server, "ADDRESS"));
});

statusTest("client status reports that a new cluster waits for all its members", async ({ first }) => {
  first.handler = () => report(1, { leader: 0, term: 0, role: "rejoining" });
  const { exitCode, err } = await run("client", "--server", nameOf(first.address), "status");
  assertEquals(exitCode, 8);
  golden("bootstrap", err);
});

statusTest("client status exits with 8 when nodes answer and none knows a leader", async ({ first }) => {
  first.handler = () => report(1, { leader: 0, role: "candidate" });
  const { exitCode, out, err } = await run("client", "--server", nameOf(first.address), "status");
  assertEquals([exitCode, cellsOf(out)[1]?.[1]], [8, "candidate"]);
  golden("no-leader", err);
});

statusTest("client status --wait waits for a leader, or until all is well", async ({ first }) => {
  const status = (...args: string[]) =>
    run("client", "--server", nameOf(first.address), "status", "--timeout", "60s", "--wait", ...args);
  let asked = 0;
  const becomes = (after: number, before: Partial<NodeReport>): void => {
    asked = 0;
    first.handler = () => report(1, asked++ < after ? before : { commitIndex: 60 });
  };
  becomes(4, { leader: 0, role: "candidate" });
  assertEquals((await status("leader")).exitCode, 0);
  becomes(6, { role: "rejoining" });
  assertEquals((await status("healthy")).exitCode, 0);
  // What was committed at the last time is applied now, and more is committed.
  first.handler = () => {
    const entry = 57 + 3 * asked++;
    return report(1, { lastApplied: entry, commitIndex: entry + 3 });
  };
  assertEquals((await status("healthy")).exitCode, 0);
  becomes(0, {});
  const late = await waitInVain({ server: nameOf(first.address), wait: "healthy" });
  assertEquals(late.exitCode, 8);
  golden("wait-lagging", late.err);
  golden("wait-invalid", failureText(await status("forever"), 2));
});

statusTest("client status --wait healthy goes on waiting while a disk is full", async ({ first }) => {
  first.handler = () => leader({ writeObstacle: "noSpace" });
  const { exitCode, err } = await waitInVain({ server: nameOf(first.address), wait: "healthy" });
  assertEquals(exitCode, 8);
  golden("wait-disk-full", err);
});

statusTest(
  "client status --wait does not call a node down that had too little time at the end",
  async ({ first }) => {
    // The first look has two questions. No later one is answered, as if the node were far away.
    const time = new SocketTime();
    let asked = 0;
    first.handler = () => asked++ < 1 ? report(1, { leader: 0, role: "candidate" }) : "silence";
    const ticking = setInterval(() => asked > 1 && time.pass(20), 20);
    const { out, err } = await waitInVain({ server: nameOf(first.address), wait: "leader" }, time)
      .finally(() => clearInterval(ticking));
    assertEquals(cellsOf(out)[1]?.[1], "candidate");
    golden("wait-no-leader", err);
  },
);

statusTest("client status --wait healthy does not take two clusters for one", async ({ config, first }) => {
  const configuration = { ...voters(1), index: 20, term: 9, clusterUid: "f".repeat(32) };
  first.handler = () => {
    const answer = leader({ configuration, followers: [] });
    return { ...answer, clusterUid: configuration.clusterUid };
  };
  // Only the nodes that run: the others would be tried again for as long as the clock stands still.
  const running = Deno.readTextFileSync(config).split("\n\n").filter((node) => /^id = [17]$/m.test(node));
  Deno.writeTextFileSync(config, running.join("\n\n"));
  const { exitCode, err } = await waitInVain({ config, wait: "healthy" });
  assertEquals(exitCode, 8);
  golden("wait-two-clusters", err);
});

statusTest(
  "client status does not take another cluster for the one in its file",
  async ({ config, first }) => {
    first.handler = () => leader({ leader: 1, configuration: voters(1) });
    const [node] = Deno.readTextFileSync(config).split("\n\n");
    const uid = "0123456789abcdef0123456789abcdef";
    const other = "f".repeat(32);
    for (
      const [setting, exitCode] of [[`expected_uid = "${uid}"`, 0], [`expected_uid = "${other}"`, 7], [
        'id = "shop"',
        7,
      ]] as const
    ) {
      Deno.writeTextFileSync(config, `[cluster]\n${setting}\n${node}`);
      const found = await waitUntilHealthy(config);
      assertEquals(found.exitCode, exitCode);
      golden(setting, found.err);
      assertEquals(cellsOf(found.out)[1]?.[1], "leader", "it still shows who answers");
    }
  },
);

statusTest(
  "client status does not take the leader of another cluster for its own",
  async ({ config, first }) => {
    // Node 7 is of the cluster that is meant, and knows no leader.
    const configuration = { ...voters(1), index: 20, term: 9, clusterUid: "f".repeat(32) };
    first.handler = () => {
      const answer = leader({ leader: 1, configuration, followers: [] });
      return { ...answer, clusterId: "shop" };
    };
    const running = Deno.readTextFileSync(config).split("\n\n").filter((node) => /^id = [17]$/m.test(node));
    Deno.writeTextFileSync(config, running.join("\n\n"));
    const { exitCode, err } = await waitInVain({ config, wait: "leader" });
    assertEquals(exitCode, 8);
    golden("wait-foreign-leader", err);
  },
);

statusTest("tables fold on a narrow screen, with the first column again", async ({ config }) => {
  const args = ["client", "--config", config, "--timeout", "1s", "status"];
  const wide = cellsOf((await run(...args)).out).slice(0, -1);
  for (const columns of [80, 40]) {
    const { out } = await runWith({ columns }, ...args);
    for (const line of out.split("\n")) assertEquals(line.length <= columns, true, line);
    const blocks = out.slice(0, out.indexOf("cluster")).split("\n\n").map(cellsOf);
    const joined = wide.map((_, row) =>
      blocks.flatMap((block, at) => block[row]?.slice(at === 0 ? 0 : 1) ?? [])
    );
    assertEquals(joined, wide);
  }
});

statusTest("colours say how a node is", async ({ config }) => {
  const { out, err } = await runWith(
    { isColourful: true },
    "client",
    "--config",
    config,
    "--timeout",
    "1s",
    "status",
  );
  const [green, red, yellow] = [32, 31, 33].map((code) => `\x1b[${code}m`);
  for (const cell of [`${green}leader`, `${red}down`, `${yellow}rejoining`]) {
    assertStringIncludes(out, cell, err);
  }
});

Deno.test({
  name: named("client status --wait healthy goes on waiting while the leader does not hear a follower"),
  ignore: !isAllowed,
  async fn() {
    let silentMs = 5_000;
    const servers: FakeServer[] = [1, 2].map((node) =>
      new FakeServer(() => {
        const members = servers.map(({ address }, at) => member(at + 1, { clientPort: address.port }));
        const own = node === 1 ? leader({ leader: 1, followers: [follower(2, { silentMs })] }) : report(2);
        return ({ ...own, configuration: { ...voters(2), members } });
      })
    );
    const config = Deno.makeTempFileSync({ suffix: ".toml" });
    const port = servers[0]?.address.port;
    Deno.writeTextFileSync(
      config,
      `[[nodes]]\nid = 1\nhost = "127.0.0.1"\npeer_port = 1\nclient_port = ${port}\n`,
    );
    try {
      const { err } = await waitInVain({ config, wait: "healthy" });
      golden("wait-unresponsive-follower", err);
      silentMs = 20;
      const patient = await waitUntilHealthy(config);
      assertEquals(patient.exitCode, 0);
    } finally {
      Deno.removeSync(config);
      await Promise.all(servers.map((server) => server.stop()));
    }
  },
});

Deno.test({
  name: named("client status does not say by the members of another cluster that a node is no member"),
  ignore: !isAllowed,
  async fn() {
    const servers: FakeServer[] = [];
    const at = (id: number) => member(id, { clientPort: servers[id - 1]?.address.port ?? 1 });
    // Node 1 was recovered, and node 2 of the old cluster still runs.
    const recovered = () => ({
      ...voters(1),
      clusterUid: "ab".repeat(16),
      index: 99,
      term: 9,
      members: [at(1)],
    });
    const old = () => ({
      ...voters(2),
      clusterUid: "cd".repeat(16),
      index: 9,
      term: 2,
      members: [at(1), at(2)],
    });
    servers.push(
      new FakeServer(() => report(1, { configuration: recovered() })),
      new FakeServer(() => report(2, { configuration: old() })),
    );
    try {
      const targets = servers.map(({ address }, index) => ({ node: index + 1, address }));
      const statuses = await clusterStatuses(targets, { timeoutMs: 20_000 });
      assertEquals(statuses.map(({ node, member }) => [node, member]), [[1, "voter"], [2, "voter"]]);
    } finally {
      await Promise.all(servers.map((server) => server.stop()));
    }
  },
});
