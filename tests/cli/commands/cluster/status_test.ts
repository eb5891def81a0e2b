import { assertEquals, assertStringIncludes } from "@std/assert";
import { STATUS_NUMBER_IDS } from "../../../../packraft/mod.ts";
import { main } from "../../../../src/cli/main.ts";
import { ClosedPipe } from "../../../../src/cli/terminal/io.ts";
import { formatServerAddress } from "../../../../src/client/mod.ts";
import type { NodeReport } from "../../../../src/diagnostics/explain/cluster_reports.ts";
import { fetchClusterReports, toNodeStatuses } from "../../../../src/diagnostics/mod.ts";
import { freePorts } from "../../../../src/platform/net/free_ports.ts";
import { errorResponse, FakeServer, refusingAddress } from "../../../support/client/fake_server.ts";
import { SocketTime } from "../../../support/client/fake_time.ts";
import { capture, type Captured, failureText, permitted, SILENT_IO } from "../../../support/cli/capture.ts";
import { run, runWith } from "../../../support/cli/fake_clock_capture.ts";
import { follower, leader, member, report, voters } from "../../../support/observability/node_reports.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/status.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("net", "read", "write");

interface Fixture {
  readonly config: string;
  /** Node 1, the leader. */
  readonly first: FakeServer;
}

/**
 * The members are nodes 1 to 3. Node 2 is down, and node 3 is a learner missing from the configuration file.
 * The file also lists two non-members: node 6 (down) and node 7 (running).
 */
function statusTest(name: string, body: (setting: Fixture) => Promise<void>): void {
  Deno.test({
    name: named(name),
    ignore: !isAllowed,
    async fn() {
      const ports = new Map<number, number>();
      const servers = new Map<number, FakeServer>();
      const at = (id: number) => ({ clientPort: servers.get(id)?.address.port ?? ports.get(id) ?? 1 });
      const start = (node: number, response: NodeReport) => {
        const server = new FakeServer(() => {
          const members = [member(1, at(1)), member(2, at(2)), member(3, { ...at(3), role: "learner" })];
          return ({
            ...response,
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
      // Pick unused ports after starting the servers, which could otherwise bind them.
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
 * Runs `client status --timeout 1s` and expects it to fail. Request timeouts use a fake clock, because on a
 * busy host even the first response can take more than a second.
 */
async function expectWaitFailure(
  options: Record<string, string>,
  time = new SocketTime(),
): Promise<Captured> {
  const flags = Object.entries({ timeout: "1s", ...options }).map(([name, value]) => `--${name}=${value}`);
  return await capture(main, { platform: time }, ["status", ...flags]);
}

/** Uses a long timeout to tolerate busy hosts. */
function waitUntilHealthy(config: string): Promise<Captured> {
  return run("client", "--config", config, "status", "--wait", "healthy", "--timeout", "60s");
}

/** The report of a cluster's only member. */
function alone(fields: Partial<NodeReport> = {}): NodeReport {
  return leader({ leader: 1, configuration: voters(1), followers: [], ...fields });
}

function parseTable(table: string): string[][] {
  return table.trimEnd().split("\n").map((line) => line.trim().split(/ {2,}/));
}

statusTest(
  "client status lists all members, reachable or not, and responding non-members",
  async ({ config }) => {
    const { exitCode, out, err } = await run("client", "--config", config, "--timeout", "1s", "status");
    assertEquals([exitCode, err], [0, ""]);
    golden("all-members", out);
  },
);

statusTest("client status --json uses null for unknown fields", async ({ config }) => {
  const { out } = await run("client", "--config", config, "--timeout", "1s", "--json", "status");
  const { health, nodes: [first, second, third, seventh] } = JSON.parse(out);
  assertEquals(health.status, "degraded");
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
    unresponsive_followers: [],
    version: "0.1.0",
    machine: null,
    machine_version: null,
    needs_version: null,
    uptime_ms: 3_600_000,
    keys: 2,
    bytes: 300,
    free_bytes: 41_000_000_000,
    write_block: "none",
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
    unresponsive_followers: null,
    version: null,
    machine: null,
    machine_version: null,
    needs_version: null,
    uptime_ms: null,
    keys: null,
    bytes: null,
    free_bytes: null,
    write_block: null,
  });
  assertEquals([third.member, seventh.member, seventh.leader], ["learner", null, null]);
});

statusTest("client status for one node queries and shows only that node", async ({ config, first }) => {
  const server = formatServerAddress(first.address);
  for (const options of [["--server", server], ["--config", config, "--node", "1"]]) {
    const { exitCode, out } = await run("client", ...options, "status");
    assertEquals(exitCode, 0);
    golden("one-node", out);
  }
  assertEquals(first.requests.length, 2);
});

statusTest(
  "client status shows the required version once the feature level is raised",
  async ({ first }) => {
    const configuration = { ...report(1).configuration, levels: ["0.2.0", "0.3.0"] };
    first.handler = () => report(1, { configuration });
    const status = (...flags: string[]) =>
      run("client", "--server", formatServerAddress(first.address), ...flags, "status");
    golden("required-version", (await status()).out);
    assertEquals(JSON.parse((await status("--json")).out).nodes[0].needs_version, "0.3.0");
  },
);

statusTest("status and explain ignore a number that a later release has added", async ({ first }) => {
  const server = formatServerAddress(first.address);
  const configuration = { ...voters(1), members: [member(1, { clientPort: first.address.port })] };
  const numbers = [{ id: STATUS_NUMBER_IDS.reservedForTests, value: 300 }];
  for (const command of [["status"], ["status", "--json"], ["explain"]]) {
    first.handler = () => alone({ configuration });
    const withoutNumber = await run(...command, "--server", server);
    first.handler = () => alone({ configuration, numbers });
    const withNumber = await run(...command, "--server", server);
    assertEquals(withNumber, withoutNumber);
    assertEquals(withNumber.exitCode, 0);
  }
});

statusTest("client status exits with 8 when no node responds", async () => {
  const server = formatServerAddress(refusingAddress());
  const { exitCode, out, err } = await run("client", "--server", server, "--timeout", "1s", "status");
  assertEquals(exitCode, 8);
  golden("unreachable-table", out);
  golden("unreachable", err.replaceAll(server, "ADDRESS"));
});

statusTest("client status reports that a new cluster waits for all its members", async ({ first }) => {
  first.handler = () => report(1, { leader: 0, term: 0, role: "rejoining", clusterUid: "" });
  const { exitCode, out, err } = await run(
    "client",
    "--server",
    formatServerAddress(first.address),
    "status",
  );
  assertEquals(exitCode, 8);
  assertEquals(parseTable(out)[1]?.[1], "waiting for peers");
  golden("bootstrap", err);
});

statusTest("client status exits with 8 when no responding node knows a leader", async ({ first }) => {
  first.handler = () => report(1, { leader: 0, role: "candidate" });
  const { exitCode, out, err } = await run(
    "client",
    "--server",
    formatServerAddress(first.address),
    "status",
  );
  assertEquals([exitCode, parseTable(out)[1]?.[1]], [8, "candidate"]);
  golden("no-leader", err);
});

statusTest(
  "a leader that only followers name counts only if one node is asked",
  async ({ config, first }) => {
    const stepsDown = first.handler;
    let isLeader = false;
    let requestCount = 0;
    first.handler = (...request) =>
      isLeader && requestCount++ > 2 ? stepsDown(...request) : report(1, { leader: 0, role: "candidate" });
    const { exitCode, out } = await run("status", "--config", config);
    assertEquals([exitCode, out.endsWith("No leader\n")], [8, true]);
    isLeader = true;
    const waited = await run("status", "--config", config, "--wait", "leader", "--timeout", "60s");
    assertEquals([waited.exitCode, parseTable(waited.out)[1]?.[1]], [0, "leader"]);
    first.handler = () => report(1, { leader: 2 });
    assertEquals((await run("status", "--config", config, "--node", "1")).exitCode, 0);
  },
);

statusTest("client status --wait waits for a leader or a healthy cluster", async ({ first }) => {
  const status = (...args: string[]) =>
    run(
      "client",
      "--server",
      formatServerAddress(first.address),
      "status",
      "--timeout",
      "60s",
      "--wait",
      ...args,
    );
  let requestCount = 0;
  const becomes = (after: number, before: Partial<NodeReport>): void => {
    requestCount = 0;
    first.handler = () => alone(requestCount++ < after ? before : {});
  };
  becomes(4, { leader: 0, role: "candidate" });
  assertEquals((await status("leader")).exitCode, 0);
  becomes(6, { role: "rejoining" });
  assertEquals((await status("healthy")).exitCode, 0);
  // Under load: each poll has applied the previous poll's commit index, which has since advanced.
  first.handler = () => {
    const entry = 57 + 3 * requestCount++;
    return alone({ lastApplied: entry, commitIndex: entry + 3 });
  };
  assertEquals((await status("healthy")).exitCode, 0);
  becomes(Infinity, { commitIndex: 60 });
  const late = await expectWaitFailure({ server: formatServerAddress(first.address), wait: "healthy" });
  assertEquals(late.exitCode, 8);
  golden("wait-lagging", late.err);
  golden("wait-invalid", failureText(await status("forever"), 2));
});

statusTest("client status --wait healthy keeps waiting while a disk is full", async ({ first }) => {
  first.handler = () => alone({ writeBlock: "noSpace" });
  const { exitCode, err } = await expectWaitFailure({
    server: formatServerAddress(first.address),
    wait: "healthy",
  });
  assertEquals(exitCode, 8);
  golden("wait-disk-full", err);
});

statusTest(
  "client status --wait does not report a node as down if the deadline cut off the last poll",
  async ({ first }) => {
    // Only the first poll gets a response, as if the node were too distant for the remaining time.
    const time = new SocketTime();
    let requestCount = 0;
    first.handler = () => requestCount++ < 1 ? report(1, { leader: 0, role: "candidate" }) : "silence";
    const ticking = setInterval(() => requestCount > 1 && time.pass(20), 20);
    const { out, err } = await expectWaitFailure(
      { server: formatServerAddress(first.address), wait: "leader" },
      time,
    )
      .finally(() => clearInterval(ticking));
    assertEquals(parseTable(out)[1]?.[1], "candidate");
    golden("wait-no-leader", err);
  },
);

statusTest(
  "client status --wait healthy fails if the nodes belong to two clusters",
  async ({ config, first }) => {
    const configuration = { ...voters(1), index: 20, term: 9, clusterUid: "f".repeat(32) };
    first.handler = () => {
      const response = leader({ configuration, followers: [] });
      return { ...response, clusterUid: configuration.clusterUid };
    };
    // List only running nodes: the others would be retried forever while the clock is stopped.
    const running = Deno.readTextFileSync(config).split("\n\n").filter((node) => /^id = [17]$/m.test(node));
    Deno.writeTextFileSync(config, running.join("\n\n"));
    const { exitCode, err } = await expectWaitFailure({ config, wait: "healthy" });
    assertEquals(exitCode, 8);
    golden("wait-two-clusters", err);
  },
);

statusTest(
  "client status rejects a cluster that does not match the configuration",
  async ({ config, first }) => {
    first.handler = () => alone();
    const [node] = Deno.readTextFileSync(config).split("\n\n");
    const uid = "0123456789abcdef0123456789abcdef";
    const other = "f".repeat(32);
    for (
      const [setting, exitCode] of [
        [`expected_uid = "${uid}"`, 0],
        [`expected_uid = "${other}"`, 7],
        ['id = "shop"', 7],
      ] as const
    ) {
      Deno.writeTextFileSync(config, `[cluster]\n${setting}\n${node}`);
      const found = await waitUntilHealthy(config);
      assertEquals(found.exitCode, exitCode);
      golden(setting, found.err);
      assertEquals(parseTable(found.out)[1]?.[1], "leader", "the table is still printed");
    }
  },
);

statusTest(
  "client status ignores the leader of another cluster",
  async ({ config, first }) => {
    // Node 7 belongs to the expected cluster and has no leader.
    const configuration = { ...voters(1), index: 20, term: 9, clusterUid: "f".repeat(32) };
    first.handler = () => {
      const response = leader({ leader: 1, configuration, followers: [] });
      return { ...response, clusterId: "shop" };
    };
    const running = Deno.readTextFileSync(config).split("\n\n").filter((node) => /^id = [17]$/m.test(node));
    Deno.writeTextFileSync(config, running.join("\n\n"));
    const { exitCode, err } = await expectWaitFailure({ config, wait: "leader" });
    assertEquals(exitCode, 8);
    golden("wait-foreign-leader", err);
  },
);

statusTest("tables wrap on a narrow terminal and repeat the first column", async ({ config }) => {
  const args = ["client", "--config", config, "--timeout", "1s", "status"];
  const wide = parseTable((await run(...args)).out).slice(0, -2);
  for (const columns of [80, 40]) {
    const { out } = await runWith({ columns }, ...args);
    for (const line of out.split("\n")) assertEquals(line.length <= columns, true, line);
    const blocks = out.slice(0, out.indexOf("cluster")).split("\n\n").map(parseTable);
    const joined = wide.map((_, row) =>
      blocks.flatMap((block, at) => block[row]?.slice(at === 0 ? 0 : 1) ?? [])
    );
    assertEquals(joined, wide);
  }
});

statusTest("client status colours each node by its state", async ({ config }) => {
  const { out, err } = await runWith(
    { useColour: true },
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
  name: named("client status --wait healthy keeps waiting while a follower does not respond to the leader"),
  ignore: !isAllowed,
  async fn() {
    let sinceContactMs = 5_000;
    const servers: FakeServer[] = [1, 2].map((node) =>
      new FakeServer(() => {
        const members = servers.map(({ address }, at) => member(at + 1, { clientPort: address.port }));
        const own = node === 1
          ? leader({ leader: 1, followers: [follower(2, { sinceContactMs })] })
          : report(2);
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
      const { err } = await expectWaitFailure({ config, wait: "healthy" });
      golden("wait-unresponsive-follower", err);
      sinceContactMs = 20;
      const healthy = await waitUntilHealthy(config);
      assertEquals(healthy.exitCode, 0);
    } finally {
      Deno.removeSync(config);
      await Promise.all(servers.map((server) => server.stop()));
    }
  },
});

Deno.test({
  name: named("client status determines each node's membership from its own cluster"),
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
      const statuses = toNodeStatuses(await fetchClusterReports(targets, { timeoutMs: 20_000 }));
      assertEquals(statuses.map(({ node, member }) => [node, member]), [[1, "voter"], [2, "voter"]]);
    } finally {
      await Promise.all(servers.map((server) => server.stop()));
    }
  },
});

statusTest("client status warns about a slow disk, and a hung one is not healthy", async ({ first }) => {
  const server = formatServerAddress(first.address);
  first.handler = () => alone({ diskLatencyMs: 300 });
  const slow = await run("client", "--server", server, "status", "--wait", "healthy", "--timeout", "60s");
  assertEquals(slow.exitCode, 0);
  assertStringIncludes(slow.out, "warning: the disk of node 1 is slow");
  first.handler = () => alone({ diskWaitMs: 7_000 });
  const hung = await expectWaitFailure({ server, wait: "healthy" });
  assertStringIncludes(hung.err, "the disk of node 1 is not responding");
});

statusTest(
  "status --wait healthy does not pass a lagging node after an unanswered poll",
  async ({ first }) => {
    let requestCount = 0;
    first.handler = () => requestCount++ === 0 ? errorResponse("badRequest") : alone({ lastApplied: 3 });
    const { exitCode } = await expectWaitFailure({
      server: formatServerAddress(first.address),
      wait: "healthy",
    });
    assertEquals(exitCode, 8);
  },
);

statusTest("status and explain agree that a nearly full quota is only a warning", async ({ first }) => {
  first.handler = () => alone({ usedBytes: 95, quotaBytes: 100 });
  for (const command of [["status", "--wait", "healthy"], ["explain"]]) {
    const { exitCode, out } = await run(
      ...command,
      "--server",
      formatServerAddress(first.address),
      "--timeout",
      "60s",
    );
    assertEquals(exitCode, 0);
    assertStringIncludes(out, "Healthy, but the storage quota is 95% full");
  }
});

statusTest("status --watch redraws the table, and rejects another cluster", async ({ config, first }) => {
  const frames: string[] = [];
  first.handler = () => alone({ writeBlock: frames.length === 0 ? "noSpace" : "none" });
  const out = (text: unknown) => {
    if (frames.push(`${text}`) === 2) throw new ClosedPipe();
  };
  const io = { ...SILENT_IO, out, columns: 80, platform: new SocketTime() };
  const args = ["status", "--watch", "--server", formatServerAddress(first.address)];
  assertEquals(await main([...args, "--timeout", "1s"], io), 2);
  assertEquals(await main(args, io), 0);
  assertEquals(frames.map((text) => [text.startsWith("\x1b[H"), text.includes("Healthy")]), [
    [true, false],
    [true, true],
  ]);
  Deno.writeTextFileSync(config, `[cluster]\nid = "shop"\n${Deno.readTextFileSync(config)}`);
  assertEquals(await main([...args, "--config", config], io), 7);
});
