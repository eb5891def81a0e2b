/** Tests the `drafty client` REPL with a fake terminal and a fake server. */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { type ClientRequest, type ClientResponse, NO_METADATA } from "../../../packraft/mod.ts";
import { CLIENT_COMMANDS } from "../../../src/cli/client_commands.ts";
import { loadCommands } from "../../../src/cli/command.ts";
import { ClosedPipe } from "../../../src/cli/terminal/io.ts";
import { main } from "../../../src/cli/main.ts";
import { formatServerAddress } from "../../../src/client/mod.ts";
import { errorResponse, FakeServer, type Handler } from "../../support/client/fake_server.ts";
import { type Captured, permitted, runWith, SILENT_IO } from "../../support/cli/capture.ts";
import { report } from "../../support/observability/node_reports.ts";
import { FakeTerminal } from "../fake_terminal.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/prompt.golden" with { type: "text" };
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { atomic, mutation } from "../../support/kv/store_commands.ts";

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("net", "read", "write", "env");
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A fake cluster whose nodes 1, 2 and 3 share one address. */
class Cluster {
  leader = 3;
  readonly entries = new Map<string, string>([["colour", "green"], ["comet", "Halley"], ["my key", "v"]]);

  respond(request: ClientRequest, server: FakeServer): ClientResponse {
    const read = { appliedIndex: 12, isAgeKnown: true, ageMs: 0 };
    switch (request.type) {
      case "PutRequest":
        this.entries.set(decoder.decode(request.key), decoder.decode(request.value));
        return { type: "PutResponse", index: 12 };
      case "GetRequest": {
        const value = this.entries.get(decoder.decode(request.key));
        return {
          type: "GetResponse",
          ...NO_METADATA,
          found: value !== undefined,
          value: encoder.encode(value),
          ...read,
        };
      }
      case "QueryRequest": {
        const machine = new KeyValueMachine();
        const puts = atomic([...this.entries].map(([key, value]) => mutation("set", key, value)));
        machine.apply(puts, { index: 12, timeMs: 1, elapsedMs: 1, digest: 0 });
        return { type: "QueryResponse", more: false, results: [...machine.query(request.query)], ...read };
      }
      case "PingRequest":
        return { type: "PingResponse", node: 1, role: "follower", leader: this.leader };
      case "StatusRequest":
        return report(1, { leader: this.leader });
      case "MembersRequest": {
        if (this.leader === 0) return errorResponse("noLeader");
        const { host, port } = server.address;
        const members = [1, 2, 3].map((id) => (
          { id, host, peerPort: id, clientPort: port, role: "voter" as const, admission: 0, incarnation: 0 }
        ));
        const cluster = { hasAddresses: true, clusterId: "test", clusterUid: "", term: 1 };
        return { type: "MembersResponse", index: 2, leader: this.leader, members, ...cluster };
      }
      default:
        return errorResponse("badRequest");
    }
  }
}

function promptTest(
  name: string,
  body: (server: FakeServer, cluster: Cluster) => Promise<void>,
  handler?: Handler,
): void {
  Deno.test({
    name: named(name),
    ignore: !isAllowed,
    async fn() {
      const cluster = new Cluster();
      const server: FakeServer = new FakeServer(handler ?? ((request) => cluster.respond(request, server)));
      try {
        await body(server, cluster);
      } finally {
        await server.stop();
      }
    },
  });
}

// ------------------------------------------------------------------------------ lines on standard input

function piped(server: FakeServer, text: string | Uint8Array, ...args: string[]): Promise<Captured> {
  const bytes = typeof text === "string" ? encoder.encode(text) : text;
  // Send one byte at a time: parsing must not depend on chunk boundaries.
  const typed = ReadableStream.from([...bytes].map((byte) => Uint8Array.of(byte)));
  return runWith({ stream: () => typed }, "client", "--server", formatServerAddress(server.address), ...args);
}

promptTest("commands from stdin run over one connection", async (server, cluster) => {
  const text = `# a comment, and an empty line

put colour "light  blue"
drafty client set motto it's fine\r
get colour
GET motto`;
  assertEquals(await piped(server, text), { exitCode: 0, out: "OK\nOK\nlight  blue\nit's fine\n", err: "" });
  assertEquals(cluster.entries.get("motto"), "it's fine");
  assertEquals(server.connectionCount, 1);
});

promptTest("set stores a value of several words as it was typed", async (server, cluster) => {
  for (const value of ['{"name": "Ada", "role": "admin"}', `say  "hi" or 'bye'`, '"a" "b"', '["k", "k"]']) {
    assertEquals((await piped(server, `set k ${value} --timeout 1m`)).exitCode, 0);
    assertEquals(cluster.entries.get("k"), value);
  }
  const unclear = [
    "set refused use --json here",
    'set refused "a":1',
    'put refused "a":1',
    'set refused run "--json"',
    'set refused ls "-h"',
    "set refused wait --",
    'put refused "1" --as json',
  ];
  for (const line of unclear) {
    assertEquals((await piped(server, line)).exitCode, 2, line);
  }
  assertEquals(cluster.entries.has("refused"), false);
});

promptTest("with --json, a note is an object on standard error", async (server) => {
  const { out, err } = await piped(server, "get colour --stale", "--json");
  assertEquals(JSON.parse(out).value, "green");
  const { applied_index, age_ms } = JSON.parse(err);
  assertEquals([applied_index, age_ms], [12, 0]);
});

promptTest("a token entered as a command is redacted in the error", async (server) => {
  for (const args of [[], ["--json"]]) {
    const { out, err } = await piped(server, `drafty_${"Ab".repeat(21)}c\n`, ...args);
    assertEquals((out + err).includes("AbAb"), false);
    golden(["redacted-token", ...args].join(" "), out + err);
  }
});

/**
 * The first error determines the exit code. A negative result (exit code 1) counts only if there was no
 * error.
 */
const SCRIPTS: readonly (readonly [lines: string[], exitCode: number, out: string])[] = [
  [["get none", "get colour"], 1, "green\n"],
  [["get none", "gte k", "get colour", "delete k"], 2, "green\n"],
  [["put k a b"], 2, ""],
  [["put k -"], 2, ""],
  [["get 'colour"], 2, ""],
  [["exit", "get colour"], 0, ""],
  [["#"], 0, ""],
];

for (const [lines, exitCode, out] of SCRIPTS) {
  promptTest(`the script "${lines.join("; ")}" exits with ${exitCode}`, async (server) => {
    const { err, ...result } = await piped(server, lines.join("\n"));
    assertEquals(result, { exitCode, out });
    golden(lines.join("; "), err);
  });
}

promptTest("a line with invalid UTF-8 is rejected before anything is sent", async (server) => {
  const { exitCode, err } = await piped(server, Uint8Array.of(...encoder.encode("put k "), 0xff));
  assertEquals(exitCode, 2);
  golden("invalid-utf8", err);
  assertEquals(server.requests, []);
});

promptTest("--json prints one JSON line per command on stdout, including errors", async (server) => {
  const lines = ["put k v", "get none", "gte", "", "data", "help get", "get k --raw"];
  const { exitCode, out, err } = await piped(server, lines.join("\n"), "--json");
  assertEquals([exitCode, err], [2, ""]);
  const results = out.trimEnd().split("\n").map((line) => JSON.parse(line));
  assertEquals(results.length, 6);
  assertEquals([results[0].index, results[1]], [12, null]);
  assertEquals([results[2].exit_code, results[5].exit_code], [2, 2]);
  assertEquals(results[3].length, 4);
  assertMatch(results[4].help, /^get: \w/);
});

promptTest("a command can override the session's server and timeout", async (server) => {
  const other = new FakeServer(() => ({ type: "PingResponse", node: 9, role: "leader", leader: 9 }));
  try {
    const lines = [
      "ping",
      `ping --server ${formatServerAddress(other.address)}`,
      "2 ping",
      "ping 4",
      "ping --timeout 1s",
    ];
    const { exitCode, out } = await piped(server, lines.join("\n"), "--json");
    const here = '{"node":1,"role":"follower","leader":3}';
    assertEquals(exitCode, 2);
    const responses = out.trimEnd().split("\n");
    golden("unknown-node", responses.splice(3, 1));
    assertEquals(responses, [here, '{"node":9,"role":"leader","leader":9}', here, here]);
    assertEquals(other.connectionCount, 1);
  } finally {
    await other.stop();
  }
});

promptTest("each result is printed before the next command is read", async (server) => {
  const terminal = new FakeTerminal();
  let onOutput = (_: string) => {};
  const io = {
    ...SILENT_IO,
    stream: () => terminal.input,
    out: (data: string | Uint8Array) => onOutput(`${data}`),
  };
  const exited = main(["client", "--json", "--server", formatServerAddress(server.address)], io);
  for (const value of ["1", "2", "3"]) {
    const output = new Promise<string>((resolve) => onOutput = resolve);
    terminal.type(`put k ${value}\n`);
    assertEquals(await output, '{"ok":true,"index":12,"version":"000000000000000c0000"}\n');
  }
  terminal.hangUp();
  assertEquals(await exited, 0);
});

// ---------------------------------------------------------------------------------------- on a terminal

interface Repl {
  readonly terminal: FakeTerminal;
  readonly exited: Promise<number>;
}

/** Starts the REPL and waits until it has found the leader. */
async function prompt(server: FakeServer, ...args: string[]): Promise<Repl> {
  const terminal = new FakeTerminal();
  const io = {
    ...SILENT_IO,
    out: (data: string | Uint8Array) =>
      terminal.write(typeof data === "string" ? data : decoder.decode(data)),
    print: (text: string) => Promise.resolve(terminal.write(text)),
    err: (text: string) => terminal.write(text),
    terminal,
    columns: 80,
  };
  const exited = main(["client", "--server", formatServerAddress(server.address), ...args], io);
  golden("connected", await terminal.untilLine("node 3"));
  await terminal.until("drafty> ");
  return { terminal, exited };
}

// Keep test commands out of the developer's history file.
if (isAllowed) {
  Deno.env.set("DRAFTY_PROMPT_HISTORY", "");
  // Other test files share this process.
  addEventListener("unload", () => Deno.env.delete("DRAFTY_PROMPT_HISTORY"));
}

promptTest("the lines that are pasted after an unclosed quote do not run", async (server, cluster) => {
  const { terminal, exited } = await prompt(server);
  terminal.type('put note "first\rput colour red\r');
  await terminal.until("unterminated quote");
  await terminal.until("drafty> ");
  terminal.type("\x04");
  assertEquals([await exited, cluster.entries.get("colour")], [0, "green"]);
});

promptTest("the REPL stays open after a result, an error or a missing key", async (server, cluster) => {
  const { terminal, exited } = await prompt(server);
  for (
    const [typed, output] of [
      ["set motto slow is smooth", "OK\n"],
      ["get motto", "slow is smooth\n"],
      ["get motto --raw", "slow is smooth\n"],
      ["gte motto", (await piped(server, "gte motto")).err.replace(/^.*?1: /, "")],
      ["get none", (await piped(server, "get none")).err],
      ["help put", "  put colour green\n"],
    ] as const
  ) {
    terminal.type(`${typed}\r`);
    await terminal.until(output);
    await terminal.until("drafty> ");
  }
  terminal.type("\x04");
  assertEquals(await exited, 0);
  assertEquals(cluster.entries.get("motto"), "slow is smooth");
  // The shell's prompt must start on a new line.
  assertEquals(terminal.shown.endsWith("\n"), true);
});

promptTest("a leader change is reported above the input line", async (server, cluster) => {
  const { terminal, exited } = await prompt(server);
  terminal.type("get col");
  await terminal.until("get col");
  cluster.leader = 2;
  golden("leader-change", await terminal.untilLine("node 2"));
  await terminal.until("drafty> get col");
  // Nodes include pings in their message trace, so polling with pings would flood it.
  assertEquals(server.requests.filter(({ type }) => type === "PingRequest"), []);
  terminal.type("our\r");
  await terminal.until("green\n");
  terminal.type("exit\r");
  assertEquals(await exited, 0);
});

promptTest(
  "Ctrl-C aborts a pending request and reports its outcome",
  async (server, cluster) => {
    const { terminal, exited } = await prompt(server, "--timeout", "10m");
    const put = Promise.withResolvers<void>();
    server.handler = (request) => {
      if (request.type !== "PutRequest") return cluster.respond(request, server);
      put.resolve();
      return "silence";
    };
    terminal.type("put k v\r");
    await put.promise;
    terminal.type("\x03");
    await terminal.until("unknown");
    await terminal.until("drafty> ");
    const get = Promise.withResolvers<void>();
    server.handler = (request) => {
      if (request.type !== "GetRequest") return cluster.respond(request, server);
      get.resolve();
      return "silence";
    };
    terminal.type("get colour\r");
    await get.promise;
    terminal.type("\x03");
    await terminal.until("interrupted\n");
    await terminal.until("drafty> ");
    server.handler = (request) => cluster.respond(request, server);
    terminal.type("get colour\r");
    await terminal.until("green\n");
    terminal.type("\x03");
    golden("exit-hint", await terminal.untilLine("Ctrl-D"));
    terminal.type("\x04");
    assertEquals(await exited, 0);
  },
);

promptTest("Tab completes the cluster's current keys", async (server, cluster) => {
  const { terminal, exited } = await prompt(server);
  cluster.entries.set("new key", "v");
  terminal.type("get new");
  await terminal.until("new");
  terminal.type("\t");
  await terminal.until('get "new key" ');
  terminal.type("\r");
  await terminal.until("v\n");
  terminal.type("\x04");
  assertEquals(await exited, 0);
});

promptTest("the REPL has help for every client command", async (server) => {
  const { out } = await piped(server, "help");
  for (const { name, summary } of await loadCommands(CLIENT_COMMANDS)) {
    assertMatch(out.replaceAll(/\s+/g, " "), new RegExp(`(^| )${name} `));
    assertStringIncludes(out.replaceAll(/\s+/g, " "), summary);
    assertStringIncludes((await piped(server, `help ${name}`)).out, `${name}: `);
  }
});

// --------------------------------------------------------------------------------------- docs/guides/cli.md

/** The blocks of docs/guides/cli.md that show what is typed and what comes out, as lines. */
function shownInDocument(): string[][] {
  const text = Deno.readTextFileSync(new URL("../../../docs/guides/cli.md", import.meta.url));
  return [...text.matchAll(/^```text\n([\s\S]*?)^```/gm)].map(([, block = ""]) =>
    block.trimEnd().split("\n")
  );
}

promptTest("docs/guides/cli.md matches a real session", async (server, cluster) => {
  const [started, greeting = "", connected = "", ...lines] = shownInDocument()[0] ?? [];
  assertEquals(started, "$ drafty client");
  const { terminal, exited } = await prompt(server);
  assertStringIncludes(terminal.shown, greeting);
  assertStringIncludes(terminal.shown, connected);
  for (const line of lines) {
    const [, typed] = /^drafty> (.*)/.exec(line) ?? [];
    if (typed !== undefined) {
      terminal.type(`${typed}\r`);
      continue;
    }
    const [, leader] = /\bnode (\d)\b/.exec(line) ?? [];
    if (leader !== undefined) cluster.leader = Number(leader);
    await terminal.until(`${line}\n`);
  }
  assertEquals(lines.length, 7);
  terminal.type("\x04");
  assertEquals(await exited, 0);
});

promptTest("docs/guides/cli.md matches the JSON output", async (server) => {
  const entries = (shownInDocument()[1] ?? []).map((line) => line.split(/ {2,}/));
  const { out } = await piped(server, entries.map(([typed]) => typed).join("\n"), "--json");
  assertEquals(out.trimEnd().split("\n"), entries.map(([, output]) => output));
  assertEquals(entries.length, 3);
});

promptTest(
  "a broken stdout pipe is an error if commands remain",
  async (server, cluster) => {
    let err = "";
    const exitCode = await main(["client", "--server", formatServerAddress(server.address)], {
      ...SILENT_IO,
      stream: () => ReadableStream.from([encoder.encode("put a 1\nput b 2\n")]),
      out() {
        throw new ClosedPipe();
      },
      err: (text) => err += text,
    });
    assertEquals([exitCode, cluster.entries.has("a"), cluster.entries.has("b")], [6, true, false]);
    golden("closed-pipe", err);
  },
);
