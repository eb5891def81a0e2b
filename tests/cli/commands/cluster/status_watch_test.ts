/** The cluster in characters, again and again (`status --watch`). */
import { assertEquals } from "@std/assert";
import { pictureLines } from "../../../../src/cli/commands/cluster/cluster_diagram.ts";
import { answer, picture } from "../../../diagnostics/overview/responses.ts";
import { follower, leader, report } from "../../../diagnostics/explain/node_reports.ts";
import { HttpNode } from "../../../http/http_node.ts";
import { testOnLoopback } from "../../../node/loopback.ts";
import { runWith } from "../../capture.ts";
import { TypedTerminal } from "../../fake_terminal.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/status_watch.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const BROKEN = picture([
  answer(leader({ lastLogIndex: 60, followers: [follower(2), follower(3, { silentMs: 9_000 })] })),
  answer(report(2, { commitIndex: 40, lastApplied: 30 })),
]);
const HEALTHY = picture([answer(leader()), answer(report(2)), answer(report(3))]).verdict;

Deno.test("the leader stands first, and who does not follow it hangs on a broken line", () => {
  const lines = pictureLines(BROKEN, "number", { columns: 80, isColourful: false });
  assertEquals(lines.join("\n").match(/\S*[●○◌] \d/g), ["● 1", "├─○ 2", "└╳◌ 3"]);
  const log = /[█▓▒░·]+/.exec(lines.find((line) => line.includes("2 follower")) ?? "")?.[0] ?? "";
  // Applied up to 30, committed up to 40, durable up to 57, and the leader has three more.
  assertEquals(log.replace(/(.)\1*/g, "$1"), "█▓▒·");
  golden("unreachable-follower", lines);
});

Deno.test("no line is wider than the terminal, and there are no more than it has", () => {
  for (const columns of [40, 60, 80, 120]) {
    const lines = pictureLines(BROKEN, "lag", { columns, rows: 12, isColourful: false });
    assertEquals(lines.filter((line) => line.length > columns), []);
    assertEquals(lines.length, 12);
  }
});

testOnLoopback("on a terminal the picture is drawn in place, and q gives the terminal back", async () => {
  await using node = await HttpNode.start();
  const terminal = new TypedTerminal(80);
  const server = `127.0.0.1:${node.clientPort}`;
  const over = runWith({ terminal }, "status", "--watch", "--server", server);
  assertEquals(HEALTHY.mood, "well");
  await terminal.until(HEALTHY.text);
  golden("key-help", await terminal.untilLine("by lag"));
  terminal.type("s");
  await terminal.until("by number");
  terminal.type("q");
  assertEquals((await over).exitCode, 0);
  assertEquals([terminal.isRaw, terminal.shown.endsWith("\x1b[?25h\x1b[?1049l")], [false, true]);
});

testOnLoopback(
  "another cluster than the one in the file is not drawn, and the terminal is given back",
  async () => {
    await using node = await HttpNode.start();
    const config = Deno.makeTempFileSync({ suffix: ".toml" });
    const watch = async (id: string) => {
      Deno.writeTextFileSync(
        config,
        `[cluster]\nid = "${id}"\n[[nodes]]\nid = 1\nhost = "127.0.0.1"\npeer_port = 1\nclient_port = ${node.clientPort}\n`,
      );
      const terminal = new TypedTerminal(80);
      void terminal.until(HEALTHY.text).then(() => terminal.type("q"));
      const ended = await runWith({ terminal }, "status", "--watch", "--config", config);
      assertEquals([terminal.isRaw, terminal.shown.endsWith("\x1b[?25h\x1b[?1049l")], [false, true]);
      return ended;
    };
    try {
      assertEquals((await watch("sight")).exitCode, 0);
      const { exitCode, err } = await watch("shop");
      assertEquals(exitCode, 7);
      golden("wrong-cluster", err.replace(/ \(\w+ [0-9a-f]{32}\)/, ""));
    } finally {
      Deno.removeSync(config);
    }
  },
);
