/** Tests the live cluster diagram of `status --watch`. */
import { assertEquals } from "@std/assert";
import { renderDiagram } from "../../../../src/cli/commands/cluster/cluster_diagram.ts";
import { fakeOverview } from "../../../support/observability/fake_overview.ts";
import { follower, leader, report } from "../../../support/observability/node_reports.ts";
import { HttpNode } from "../../../support/api/http_node.ts";
import { testOnLoopback } from "../../../support/loopback.ts";
import { runWith } from "../../../support/cli/capture.ts";
import { FakeTerminal } from "../../fake_terminal.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/status_watch.golden" with { type: "text" };
import { eventually, WAIT_TIMEOUT_MS } from "../../../support/waiting.ts";
import { RpcClient } from "../../../../src/client/mod.ts";
import { findSlowDisk } from "../../../../src/observability/diagnostics/explain/slowness.ts";

const golden = goldenFile(import.meta, expected);

const BROKEN = fakeOverview([
  leader({ lastLogIndex: 60, followers: [follower(2), follower(3, { sinceContactMs: 9_000 })] }),
  report(2, { commitIndex: 40, lastApplied: 30 }),
]);
const HEALTHY = fakeOverview([leader(), report(2), report(3)]).health;

/** Slow fsyncs during startup make a node unhealthy until it has measured a fast one. */
async function waitForFastDisk({ clientPort }: HttpNode): Promise<void> {
  using client = new RpcClient({
    servers: [{ host: "127.0.0.1", port: clientPort }],
    timeoutMs: WAIT_TIMEOUT_MS,
  });
  await eventually("a fast write", WAIT_TIMEOUT_MS, async () => {
    await client.delete("missing");
    return findSlowDisk(await client.status()) === undefined;
  });
}

Deno.test("the leader is drawn first, and a node that is not following it has a broken link", () => {
  const lines = renderDiagram(BROKEN, "number", { columns: 80, useColour: false });
  assertEquals(lines.join("\n").match(/\S*[●○◌] \d/g), ["● 1", "├─○ 2", "└╳◌ 3"]);
  const log = /[█▓▒░·]+/.exec(lines.find((line) => line.includes("2 follower")) ?? "")?.[0] ?? "";
  // Applied up to 30, committed up to 40, durable up to 57, and the leader has three more.
  assertEquals(log.replace(/(.)\1*/g, "$1"), "█▓▒·");
  golden("unreachable-follower", lines);
});

Deno.test("the diagram fits the terminal's width and height", () => {
  for (const columns of [40, 60, 80, 120]) {
    const lines = renderDiagram(BROKEN, "lag", { columns, rows: 12, useColour: false });
    assertEquals(lines.filter((line) => line.length > columns), []);
    assertEquals(lines.length, 12);
  }
});

testOnLoopback("the diagram is redrawn in place, and q restores the terminal", async () => {
  await using node = await HttpNode.start();
  await waitForFastDisk(node);
  const terminal = new FakeTerminal(80);
  const server = `127.0.0.1:${node.clientPort}`;
  const exited = runWith({ terminal }, "status", "--watch", "--server", server);
  assertEquals(HEALTHY.status, "healthy");
  await terminal.until(HEALTHY.text);
  golden("key-help", await terminal.untilLine("by lag"));
  terminal.type("s");
  await terminal.until("by node ID");
  terminal.type("q");
  assertEquals((await exited).exitCode, 0);
  assertEquals([terminal.isRaw, terminal.shown.endsWith("\x1b[?25h\x1b[?1049l")], [false, true]);
});

testOnLoopback(
  "a cluster mismatch exits with 7 and restores the terminal",
  async () => {
    await using node = await HttpNode.start();
    await waitForFastDisk(node);
    const config = Deno.makeTempFileSync({ suffix: ".toml" });
    const watch = async (id: string, { quit = false } = {}) => {
      Deno.writeTextFileSync(
        config,
        `[cluster]\nid = "${id}"\n[[nodes]]\nid = 1\nhost = "127.0.0.1"\npeer_port = 1\nclient_port = ${node.clientPort}\n`,
      );
      const terminal = new FakeTerminal(80);
      if (quit) void terminal.until(HEALTHY.text).then(() => terminal.type("q"));
      const result = await runWith({ terminal }, "status", "--watch", "--config", config);
      assertEquals([terminal.isRaw, terminal.shown.endsWith("\x1b[?25h\x1b[?1049l")], [false, true]);
      return result;
    };
    try {
      assertEquals((await watch("local", { quit: true })).exitCode, 0);
      const { exitCode, err } = await watch("shop");
      assertEquals(exitCode, 7);
      golden("wrong-cluster", err.replace(/ \(\w+ [0-9a-f]{32}\)/, ""));
    } finally {
      Deno.removeSync(config);
    }
  },
);
