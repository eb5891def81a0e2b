/**
 * The prompt of `drafty client`, with a terminal on which the test types and a server that the test plays.
 */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { ClientRequest, ClientResponse } from "../../../packraft/mod.ts";
import { CLIENT_COMMANDS } from "../../../src/cli/commands/client/client_commands.ts";
import { ClosedPipe } from "../../../src/cli/terminal/io.ts";
import { main } from "../../../src/cli/main.ts";
import { nameOf } from "../../../src/client/mod.ts";
import { errorResponse, FakeServer, type Handler } from "../../client/fake_server.ts";
import { type Captured, permitted, runWith, SILENT_IO } from "../capture.ts";
import { report } from "../../diagnostics/explain/node_reports.ts";
import { TypedTerminal } from "../fake_terminal.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/prompt.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("net", "read", "write", "env");
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A cluster of one address whose members are nodes 1, 2 and 3. */
class Cluster {
  leader = 3;
  readonly pairs = new Map<string, string>([["colour", "green"], ["comet", "Halley"], ["my key", "v"]]);

  answer(request: ClientRequest, server: FakeServer): ClientResponse {
    const read = { appliedIndex: 12, isAgeKnown: true, ageMs: 0 };
    switch (request.type) {
      case "PutRequest":
        this.pairs.set(decoder.decode(request.key), decoder.decode(request.value));
        return { type: "PutResponse", index: 12 };
      case "GetRequest": {
        const value = this.pairs.get(decoder.decode(request.key));
        return { type: "GetResponse", found: value !== undefined, value: encoder.encode(value), ...read };
      }
      case "DataRequest": {
        const pairs = [...this.pairs].sort().map(([key, value]) => (
          { key: encoder.encode(key), value: encoder.encode(value) }
        ));
        return { type: "DataResponse", more: false, pairs, ...read };
      }
      case "PingRequest":
        return { type: "PingResponse", node: 1, role: "follower", leader: this.leader };
      case "StatusRequest":
        return report(1, { leader: this.leader });
      case "MembersRequest": {
        if (this.leader === 0) return errorResponse("noLeader");
        const { host, port } = server.address;
        const members = [1, 2, 3].map((id) => (
          { id, host, peerPort: id, clientPort: port, role: "voter" as const, admission: 0, life: 0 }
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
  sentence: string,
  body: (server: FakeServer, cluster: Cluster) => Promise<void>,
  handler?: Handler,
): void {
  Deno.test({
    name: named(sentence),
    ignore: !isAllowed,
    async fn() {
      const cluster = new Cluster();
      const server: FakeServer = new FakeServer(handler ?? ((request) => cluster.answer(request, server)));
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
  // Byte by byte: no line may depend on how it arrives.
  const typed = ReadableStream.from([...bytes].map((byte) => Uint8Array.of(byte)));
  return runWith({ stream: () => typed }, "client", "--server", nameOf(server.address), ...args);
}

promptTest("lines on standard input are commands, over one connection", async (server, cluster) => {
  const text = `# a comment, and an empty line

put colour "light  blue"
drafty client set motto it's fine\r
get colour
GET motto`;
  assertEquals(await piped(server, text), { exitCode: 0, out: "OK\nOK\nlight  blue\nit's fine\n", err: "" });
  assertEquals(cluster.pairs.get("motto"), "it's fine");
  assertEquals(server.connectionCount, 1);
});

promptTest("an error does not repeat a token that is given in the place of a command", async (server) => {
  for (const args of [[], ["--json"]]) {
    const { out, err } = await piped(server, `drafty_${"Ab".repeat(21)}c\n`, ...args);
    assertEquals((out + err).includes("AbAb"), false);
    golden(["redacted-token", ...args].join(" "), out + err);
  }
});

/** What is typed, and what comes out: the first failure counts, and an answer "no" only where there is none. */
const ENDS: readonly (readonly [lines: string[], exitCode: number, out: string])[] = [
  [["get none", "get colour"], 1, "green\n"],
  [["get none", "gte k", "get colour", "delete k"], 2, "green\n"],
  [["put k a b"], 2, ""],
  [["put k -"], 2, ""],
  [["get 'colour"], 2, ""],
  [["exit", "get colour"], 0, ""],
  [["#"], 0, ""],
];

for (const [lines, exitCode, out] of ENDS) {
  promptTest(`the lines "${lines.join("; ")}" end with ${exitCode}`, async (server) => {
    const { err, ...result } = await piped(server, lines.join("\n"));
    assertEquals(result, { exitCode, out });
    golden(lines.join("; "), err);
  });
}

promptTest("a line that is no text is refused, and nothing is sent", async (server) => {
  const { exitCode, err } = await piped(server, Uint8Array.of(...encoder.encode("put k "), 0xff));
  assertEquals(exitCode, 2);
  golden("invalid-utf8", err);
  assertEquals(server.requests, []);
});

promptTest("with --json each line has one line of JSON on standard output, errors too", async (server) => {
  const lines = ["put k v", "get none", "gte", "", "data", "help get", "get k --raw"];
  const { exitCode, out, err } = await piped(server, lines.join("\n"), "--json");
  assertEquals([exitCode, err], [2, ""]);
  const answers = out.trimEnd().split("\n").map((line) => JSON.parse(line));
  assertEquals(answers.length, 6);
  assertEquals(answers.slice(0, 2), [{ ok: true, index: 12 }, { key: "none", value: null, found: false }]);
  assertEquals([answers[2].exit_code, answers[5].exit_code], [2, 2]);
  assertEquals(answers[3].length, 4);
  assertMatch(answers[4].help, /^get: \w/);
});

promptTest("a command can say whom to ask, and how, otherwise than the prompt", async (server) => {
  const other = new FakeServer(() => ({ type: "PingResponse", node: 9, role: "leader", leader: 9 }));
  try {
    const lines = ["ping", `ping --server ${nameOf(other.address)}`, "2 ping", "ping 4", "ping --timeout 1s"];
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

promptTest("a program can write a command when it has read the answer to the last one", async (server) => {
  const terminal = new TypedTerminal();
  let answered = (_: string) => {};
  const io = {
    ...SILENT_IO,
    stream: () => terminal.typed,
    out: (data: string | Uint8Array) => answered(`${data}`),
  };
  const ended = main(["client", "--json", "--server", nameOf(server.address)], io);
  for (const value of ["1", "2", "3"]) {
    const answer = new Promise<string>((resolve) => answered = resolve);
    terminal.type(`put k ${value}\n`);
    assertEquals(await answer, '{"ok":true,"index":12}\n');
  }
  terminal.hangUp();
  assertEquals(await ended, 0);
});

// ---------------------------------------------------------------------------------------- on a terminal

interface Typing {
  readonly terminal: TypedTerminal;
  readonly ended: Promise<number>;
}

/** Starts the prompt, and waits until it knows who leads. */
async function prompt(server: FakeServer, ...args: string[]): Promise<Typing> {
  const terminal = new TypedTerminal();
  const io = {
    ...SILENT_IO,
    out: (data: string | Uint8Array) =>
      terminal.write(typeof data === "string" ? data : decoder.decode(data)),
    print: (text: string) => Promise.resolve(terminal.write(text)),
    err: (text: string) => terminal.write(text),
    terminal,
    columns: 80,
  };
  const ended = main(["client", "--server", nameOf(server.address), ...args], io);
  golden("connected", await terminal.untilLine("node 3"));
  await terminal.until("drafty> ");
  return { terminal, ended };
}

// Nothing of this belongs into the history of whoever runs the tests.
if (isAllowed) {
  Deno.env.set("DRAFTY_HISTORY", "");
  // The tests of other files run in this process too.
  addEventListener("unload", () => Deno.env.delete("DRAFTY_HISTORY"));
}

promptTest("an answer, an error and a missing key leave the prompt open", async (server, cluster) => {
  const { terminal, ended } = await prompt(server);
  for (
    const [typed, answer] of [
      ["set motto slow is smooth", "OK\n"],
      ["get motto", "slow is smooth\n"],
      ["get motto --raw", "slow is smooth\n"],
      ["gte motto", (await piped(server, "gte motto")).err.replace(/^.*?1: /, "")],
      ["get none", (await piped(server, "get none")).err],
      ["help put", "  put colour green\n"],
    ] as const
  ) {
    terminal.type(`${typed}\r`);
    await terminal.until(answer);
    await terminal.until("drafty> ");
  }
  terminal.type("\x04");
  assertEquals(await ended, 0);
  assertEquals(cluster.pairs.get("motto"), "slow is smooth");
  // The shell's own prompt begins a line.
  assertEquals(terminal.shown.endsWith("\n"), true);
});

promptTest("a line says when another node leads, above what is being typed", async (server, cluster) => {
  const { terminal, ended } = await prompt(server);
  terminal.type("get col");
  await terminal.until("get col");
  cluster.leader = 2;
  golden("leader-change", await terminal.untilLine("node 2"));
  await terminal.until("drafty> get col");
  // Nodes show a ping to who reads along: a person sent it. What a program asks each second is not to hide the rest.
  assertEquals(server.requests.filter(({ type }) => type === "PingRequest"), []);
  terminal.type("our\r");
  await terminal.until("green\n");
  terminal.type("exit\r");
  assertEquals(await ended, 0);
});

promptTest(
  "Ctrl-C ends a request that takes too long, and says what became of it",
  async (server, cluster) => {
    const { terminal, ended } = await prompt(server, "--timeout", "10m");
    const put = Promise.withResolvers<void>();
    server.handler = (request) => {
      if (request.type !== "PutRequest") return cluster.answer(request, server);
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
      if (request.type !== "GetRequest") return cluster.answer(request, server);
      get.resolve();
      return "silence";
    };
    terminal.type("get colour\r");
    await get.promise;
    terminal.type("\x03");
    await terminal.until("interrupted\n");
    await terminal.until("drafty> ");
    server.handler = (request) => cluster.answer(request, server);
    terminal.type("get colour\r");
    await terminal.until("green\n");
    terminal.type("\x03");
    golden("exit-hint", await terminal.untilLine("Ctrl-D"));
    terminal.type("\x04");
    assertEquals(await ended, 0);
  },
);

promptTest("Tab completes what the cluster has now", async (server, cluster) => {
  const { terminal, ended } = await prompt(server);
  cluster.pairs.set("new key", "v");
  terminal.type("get new");
  await terminal.until("new");
  terminal.type("\t");
  await terminal.until('get "new key" ');
  terminal.type("\r");
  await terminal.until("v\n");
  terminal.type("\x04");
  assertEquals(await ended, 0);
});

promptTest("the prompt has every command of the client, with its help", async (server) => {
  const { out } = await piped(server, "help");
  for (const { name, summary } of CLIENT_COMMANDS) {
    assertMatch(out.replaceAll(/\s+/g, " "), new RegExp(`(^| )${name} `));
    assertStringIncludes(out.replaceAll(/\s+/g, " "), summary);
    assertStringIncludes((await piped(server, `help ${name}`)).out, `${name}: `);
  }
});

// --------------------------------------------------------------------------------------- docs/prompt.md

/** The blocks of docs/prompt.md that show what is typed and what comes out, as lines. */
function shownInDocument(): string[][] {
  const text = Deno.readTextFileSync(new URL("../../../docs/prompt.md", import.meta.url));
  return [...text.matchAll(/^```text\n([\s\S]*?)^```/gm)].map(([, block = ""]) =>
    block.trimEnd().split("\n")
  );
}

promptTest("docs/prompt.md shows a session as it is", async (server, cluster) => {
  const [started, greeting = "", connected = "", ...lines] = shownInDocument()[0] ?? [];
  assertEquals(started, "$ drafty client");
  const { terminal, ended } = await prompt(server);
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
  assertEquals(await ended, 0);
});

promptTest("docs/prompt.md shows answers in JSON as they are", async (server) => {
  const pairs = (shownInDocument()[1] ?? []).map((line) => line.split(/ {2,}/));
  const { out } = await piped(server, pairs.map(([typed]) => typed).join("\n"), "--json");
  assertEquals(out.trimEnd().split("\n"), pairs.map(([, answer]) => answer));
  assertEquals(pairs.length, 3);
});

promptTest(
  "lines that are left when nobody reads the answers any more are no success",
  async (server, cluster) => {
    let err = "";
    const exitCode = await main(["client", "--server", nameOf(server.address)], {
      ...SILENT_IO,
      stream: () => ReadableStream.from([encoder.encode("put a 1\nput b 2\n")]),
      out() {
        throw new ClosedPipe();
      },
      err: (text) => err += text,
    });
    assertEquals([exitCode, cluster.pairs.has("a"), cluster.pairs.has("b")], [6, true, false]);
    golden("closed-pipe", err);
  },
);
