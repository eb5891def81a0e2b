/** The console of a node: `drafty console`, and what it is connected to. */
import { stripVTControlCharacters } from "node:util";
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { clusterToml } from "../../../src/cli/commands/demo/local_cluster.ts";
import { RpcClient } from "../../../src/client/mod.ts";
import { parseClusterConfig } from "../../../src/config/mod.ts";
import { CONSOLE_COMMANDS } from "../../../src/observability/console/mod.ts";
import { isFromHere } from "../../../src/node/net/addresses.ts";
import { freePorts } from "../../../src/platform/deno/net/free_ports.ts";
import { startNode } from "../../../src/server/start.ts";
import type { NodeOptions, RunningNode } from "../../../src/node/mod.ts";
import { permitted, run, runWith } from "../capture.ts";
import { atomic, mutation } from "../../kv/store_commands.ts";
import { untilLeads } from "../../node/loopback.ts";
import { TypedTerminal } from "../fake_terminal.ts";
import { RecordedLog } from "../../node/recorded_log.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/console.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("net", "read", "write", "env");

interface Visited {
  readonly node: RunningNode;
  readonly server: string;
  readonly client: RpcClient;
  /** What `drafty console` prints for a command. */
  type(...words: string[]): Promise<string>;
}

/** A test with a cluster of one node, which has written a key. */
function consoleTest(
  sentence: string,
  body: (visited: Visited) => Promise<void>,
  options: Partial<NodeOptions> = { hasConsole: true },
): void {
  Deno.test({
    name: named(sentence),
    ignore: !isAllowed,
    async fn() {
      const folder = Deno.makeTempDirSync({ prefix: "drafty-console-" });
      const ports = freePorts("127.0.0.1", 2);
      const config = parseClusterConfig(clusterToml(1, ports), "the test");
      const recorded = new RecordedLog();
      const log = recorded.write;
      const node = await startNode({
        config,
        node: 1,
        dataDirectory: folder,
        isNewCluster: true,
        levels: [], // a level takes an entry, and the tests count entries
        log,
        ...options,
      });
      const server = `127.0.0.1:${ports[1]}`;
      try {
        using client = new RpcClient({ servers: [{ host: "127.0.0.1", port: ports[1] ?? 0 }] });
        await untilLeads(recorded); // the tests count requests too
        await client.put("colour", "green");
        const type = async (...words: string[]) => {
          const { exitCode, out, err } = await run("console", "--server", server, ...words);
          assertEquals([exitCode, err], [0, ""]);
          return out;
        };
        await body({ node, server, client, type });
      } finally {
        await node.stop();
        Deno.removeSync(folder, { recursive: true });
      }
    },
  });
}

/** Replaces durations, digests and the number of handshakes, which vary between runs. */
function normalize(text: string): string {
  return text.replace(/[\d.]+ (ms|s|min)\b/g, "DURATION").replace(/\b[0-9a-f]{8}\b/g, "DIGEST").replace(
    /\d+ HelloRequest/,
    "N HelloRequest",
  );
}

consoleTest(
  "the console shows entries that only the disk still has, some megabytes at a time",
  async (visited) => {
    const { client, type } = visited;
    for (let index = 4; index <= 15; index++) await client.put(`large ${index}`, new Uint8Array(1_000_000));
    const indexesIn = (text: string) =>
      [...text.matchAll(/^(\d+), term 1: /gm)].map(([, index]) => Number(index));
    const first = await type("log", "3");
    golden("entry", first.split("\n", 1));
    assertStringIncludes(first, "log 12 15");
    assertEquals(indexesIn(first), [3, 4, 5, 6, 7, 8, 9, 10, 11]);
    assertEquals(indexesIn(await type("log", "12", "15")), [12, 13, 14, 15]);
  },
);

consoleTest(
  "entries that are too long for one answer are shown some at a time, and the node lives",
  async ({ client, type }) => {
    const long = (text: string) => text.padEnd(40, "\x01");
    const sets = Array.from({ length: 1_000 }, (_, n) => mutation("set", long(`${n}`), long("")));
    for (let index = 4; index <= 6; index++) await client.submit(atomic(sets));
    assertMatch(await type("log"), /\n3, term 1: .*\n4, term 1: set "0.*…\n.*log 5 6\n$/);
    assertMatch(await type("log", "6", "6"), /^6, term 1: set "0.*…\n$/);
  },
);

consoleTest("each command of the console says something true", async ({ type }) => {
  // new-state runs last because it makes the leader step down.
  const names = CONSOLE_COMMANDS.map(({ name }) => name).filter((name) => name !== "new-state");
  for (const name of [...names, "new-state"]) golden(name, normalize(await type(name)));
});

consoleTest("a command that makes no sense says what would, and ends with 2", async ({ server, type }) => {
  const refusal = async (...words: string[]) => {
    const { exitCode, out, err } = await run("console", "--server", server, ...words);
    assertEquals([exitCode, out], [2, ""]);
    return err;
  };
  golden("log-range", await type("log", "2", "2"));
  golden("log-empty-range", await type("log", "9"));
  assertMatch(await type("log", "0", "1"), /^1, term 1: .*\n$/);
  golden("invalid-index", await refusal("log", "x"));
  golden("extra-argument", await refusal("uptime", "1"));
  golden("unknown-role", await refusal("new-state", "king"));
  golden("unknown-command", await refusal("\u001b[2J"));
  golden("line-too-long", await refusal("x".repeat(300)));
});

consoleTest("a command that makes no sense leaves a person where he is", async ({ server, client }) => {
  const terminal = new TypedTerminal(200);
  const ended = runWith({ terminal, columns: 200 }, "console", "--server", server, "--client-msgs");
  await terminal.until("cmd: ");
  terminal.type(`${"x".repeat(300)}\rclient-msgs maybe\r`);
  golden("interactive-line-too-long", await terminal.untilLine("300 B"));
  golden("interactive-invalid-switch", await terminal.untilLine(" off"));
  await client.put("greeting", "ü".repeat(30));
  await terminal.until(`put "greeting" = "${"ü".repeat(20)}"… (60 B)`);
  terminal.type("quit\r");
  assertEquals((await ended).exitCode, 0);
});

consoleTest("lines of standard input are done one after the other, up to quit", async ({ server, type }) => {
  const stream = () =>
    ReadableStream.from([new TextEncoder().encode("term\n\nlogg\nlog_length\nquit\nterm\n")]);
  const { exitCode, out } = await runWith({ stream }, "console", "--server", server);
  assertEquals(out, await type("term") + await type("log_length"));
  assertEquals(exitCode, 2, "one of them made no sense");
});

consoleTest(
  "a person sees messages above what he types, and the prompt follows the node",
  async ({ server, client }) => {
    const terminal = new TypedTerminal(200);
    const ended = runWith({ terminal, columns: 200 }, "console", "--server", server, "--client-msgs");
    await terminal.until("[node 1:leader:1] cmd: ");
    terminal.type("log_len");
    await terminal.until("log_len");
    await client.put("shape", "round");
    await terminal.until(`put "shape" = "round"`);
    await terminal.until("[node 1:leader:1] cmd: log_len");
    terminal.type("gth\r");
    await terminal.until("4 entries");
    terminal.type("new-state follower\r");
    golden("step-down", await terminal.untilLine("term 1"));
    await terminal.until("[node 1:leader:2] cmd: "); // alone, it is elected again
    terminal.type("quit\r");
    assertEquals((await ended).exitCode, 0);
    assert(!terminal.isRaw);
    assert(!stripVTControlCharacters(terminal.shown).includes('get "'));
  },
);

for (
  const { keys, attached, alone } of [
    { keys: "quit\r", attached: 0, alone: 0 },
    { keys: "\x03", attached: 0, alone: 130 },
    { keys: "\x04", attached: 1, alone: 0 },
  ]
) {
  const written = JSON.stringify(keys);
  consoleTest(
    `${written} ends an attached console with ${attached}, another with ${alone}`,
    async ({ server }) => {
      for (const [options, exitCode] of [[["--attached"], attached], [[], alone]] as const) {
        const terminal = new TypedTerminal();
        const ended = runWith({ terminal }, "console", "--server", server, ...options);
        await terminal.until("cmd: ");
        terminal.type(keys);
        assertEquals((await ended).exitCode, exitCode);
      }
    },
  );
}

consoleTest("an attached console that is closed says that its node serves on", async ({ server }) => {
  const terminal = new TypedTerminal();
  const ended = runWith({ terminal }, "console", "--server", server, "--attached");
  await terminal.until("cmd: ");
  terminal.type("\x04");
  golden("closed", await terminal.untilLine("Ctrl-C"));
  await ended;
});

consoleTest("a console outlives its node, if it is not attached to it", async ({ node, server }) => {
  const terminals = [new TypedTerminal(200), new TypedTerminal(200)] as const;
  const [attached, alone] = terminals.map((terminal, at) =>
    runWith({ terminal }, "console", "--server", server, ...at === 0 ? ["--attached"] : [])
  );
  for (const terminal of terminals) await terminal.until("cmd: ");
  await node.stop();
  assertEquals((await attached)?.exitCode, 1);
  await terminals[1].until("wait");
  terminals[1].type("\x04");
  assertEquals((await alone)?.exitCode, 0);
});

consoleTest("a node opens its console only if it is told to", async ({ server }) => {
  const { exitCode, err } = await run("console", "--server", server, "uptime");
  assertEquals(exitCode, 1);
  golden("disabled", err);
}, {});

Deno.test("the console is for those who are on the node's machine", () => {
  const connection = (local: string, remote: string) => ({
    localHost: local,
    remoteHost: remote,
  });
  assert(isFromHere(connection("127.0.0.1", "127.0.0.1")));
  assert(isFromHere(connection("::1", "::1")));
  assert(isFromHere(connection("10.0.0.4", "10.0.0.4")));
  assert(!isFromHere(connection("10.0.0.4", "10.0.0.5")));
  assert(!isFromHere(connection("127.0.0.1", "10.0.0.5")));
});
