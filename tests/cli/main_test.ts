import { fileURLToPath } from "node:url";
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { CLIENT_COMMANDS } from "../../src/cli/commands/client/client_commands.ts";
import type { CommandText } from "../../src/cli/command.ts";
import { COMMANDS, NODE_COMMAND } from "../../src/cli/commands.ts";
import { EXIT_CODES } from "../../src/cli/errors.ts";
import { ClosedPipe } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";
import { VERSION } from "../../src/version.ts";
import { permitted, run, runWith, SILENT_IO } from "./capture.ts";

/** Mistakes: the arguments, the exit code, and the whole line on standard error. */
const MISTAKES: readonly (readonly [args: string, exitCode: number, line: string])[] = [
  ["clinet ping", 2, "unknown command clinet; did you mean client?"],
  ["xyzzy-plugh", 2, "unknown command xyzzy-plugh; see drafty help"],
  ["stauts", 2, "unknown command stauts; did you mean client status?"],
  ["2", 2, "unknown command 2; to run node 2: drafty --node 2; to ask it: drafty client 2"],
  ["client get k --seeds 4", 2, "unknown option --seeds; it goes with drafty sim"],
  ["--node 1 --stale", 2, "unknown option --stale; it goes with drafty client"],
  ["node 1", 2, "node is an option: drafty --node N"],
  ["put k v", 2, "put is a command of the client: drafty client put"],
  ["--nod 1", 2, "unknown option --nod; did you mean --node?"],
  ["-x", 2, "unknown option -x; see drafty help"],
  ["--node", 2, "--node needs a value: --node N"],
  ["--node --data d", 2, "--node needs a value: --node N"],
  ["--node=", 2, "--node needs a value: --node N"],
  ["--node 1 --node 2", 2, "--node is given twice; give it once"],
  ["--node 0", 2, "--node 0 is not a node number; give 1 to 65535"],
  ["--node 1.5", 2, "--node 1.5 is not a node number; give 1 to 65535"],
  ["--node 70000", 2, "--node 70000 is not a node number; give 1 to 65535"],
  ["--node 1 ping", 2, 'unexpected "ping"; a command comes first: drafty ping'],
  ["--data d", 2, "--node is missing; give the node to run: drafty --node 1"],
  ["--stale client data", 2, "options come after the command: drafty client --stale"],
  ["--timeout 5s client ping", 2, "options come after the command: drafty client --timeout 5s"],
  ["--version now", 2, 'unexpected "now" after --version; leave it out'],
  ["version now", 2, 'unexpected "now" after version; leave it out'],
  ["help client put k", 2, 'unexpected "k" after help client put; leave it out'],
  ["help put k", 2, 'unexpected "k" after help put; leave it out'],
  ["help log put", 2, 'unexpected "put" after help log; leave it out'],
  ["del k", 2, "del is a command of the client: drafty client delete"],
  ["help me", 2, "unknown command me; see drafty help"],
  ["help clent", 2, "unknown command clent; did you mean client?"],
  ["demo fast", 2, 'unexpected "fast"; demo takes no arguments'],
  [
    "client",
    2,
    "a command is missing; give one of put, set, get, delete, data, list, atomic, watch, lock, elect, export, import, submit, query, putrnd, ping, status, explain, members, register, deregister, move, transfer, snapshot",
  ],
  ["client gte k", 2, "unknown client command gte; did you mean get?"],
  ["client get", 2, "client get takes 1 argument, not 0: drafty client get K"],
  ["client get a b", 2, "client get takes 1 argument, not 2: drafty client get K"],
  ["client data x", 2, "client data takes no arguments, not 1: drafty client data"],
  ["client set k", 2, "client set takes 2 arguments, not 1: drafty client set K V..."],
  [
    "client lock deploy",
    2,
    "client lock takes 2 arguments, not 1: drafty client lock NAME [--wait TIME] [--ttl TIME] -- COMMAND...",
  ],
  [
    "client lock deploy ls -la",
    2,
    "unknown option -la; a program with options comes after --: " +
    "drafty client lock NAME [--wait TIME] [--ttl TIME] -- COMMAND...",
  ],
  ["client get k -x", 2, "unknown option -x; see drafty help client get"],
  ["client incr k", 2, 'unknown client command incr; that is drafty client atomic, with a line "sum K N"'],
  ["client put k", 2, "client put k has no value; give one, or - for standard input, or --from FILE"],
  ["client put k v --from f", 2, "a value and --from exclude each other; give one of them"],
  ["client get k --raw --out f", 2, "--raw and --out exclude each other; give one of them"],
  [
    "client put k v w",
    2,
    "client put takes 2 arguments, not 3: drafty client put K [V]; quote a value with spaces, or use set",
  ],
  [
    "client put price 10 2",
    2,
    "client put takes 2 arguments, not 3: drafty client put K [V]; quote a value with spaces, or use set; " +
    "a node comes before the command: drafty client 2 put K [V]",
  ],
  [
    "client get k 2",
    2,
    "client get takes 1 argument, not 2: drafty client get K; a node comes before the command: drafty client 2 get K",
  ],
  [
    "client status 2",
    2,
    "client status takes no arguments, not 1: drafty client status; a node comes before the command: drafty client 2 status",
  ],
  ["client ping x", 2, "--node x is not a node number; give 1 to 65535"],
  ["client 1 putrnd 2", 2, "the node is named twice (1, 2); name it once"],
  ["client --node 1 putrnd 2", 2, "the node is named twice (1, 2); name it once"],
  ["client --node 1 --server a:1 ping", 2, "--server and a node exclude each other; give one of them"],
  ["client --config f --server a:1 ping", 2, "--server and --config exclude each other; give one of them"],
  [
    "client --server nowhere ping",
    2,
    "--server nowhere is not an address; give HOST:PORT, such as 127.0.0.1:9001 or [::1]:9001",
  ],
  [
    "client --server a:70000 ping",
    2,
    "--server a:70000 is not an address; give HOST:PORT, such as 127.0.0.1:9001 or [::1]:9001",
  ],
  [
    "client --timeout 1O0ms ping",
    2,
    "--timeout 1O0ms is not a duration; give 1ms to 60m, such as 500ms or 5s",
  ],
  ["client --timeout 5 ping", 2, "--timeout 5 is not a duration; give 1ms to 60m, such as 500ms or 5s"],
  ["client --timeout 0s ping", 2, "--timeout 0s is not a duration; give 1ms to 60m, such as 500ms or 5s"],
  ["client --timeout -1s ping", 2, "--timeout -1s is not a duration; give 1ms to 60m, such as 500ms or 5s"],
  [
    "client --guid 12 delete k",
    2,
    "--guid 12 is not a guid; give 32 hex digits, such as 00112233-4455-6677-8899-aabbccddeeff",
  ],
  ["client --json=yes ping", 2, '--json takes no value; leave "=yes" out'],
  ["client --stale --stale get k", 2, "--stale is given twice; give it once"],
  ["client --stale put k v", 2, "--stale goes with get, data, query, not with put; leave it out"],
  [
    "client put k caf\ufffd",
    2,
    '"caf\ufffd" holds bytes that are no UTF-8 text; give a key as text, and a value on standard input (drafty client put K -) or from a file (--from FILE)',
  ],
  [
    "client --server 127.0.0.1:1 get -- --x --y",
    2,
    "client get takes 1 argument, not 2: drafty client get K",
  ],
];

// The client looks for a configuration.
const mayRead = await permitted("read");
for (const [args, exitCode, line] of MISTAKES) {
  const name = mayRead.named(`drafty ${args}: exit ${exitCode} and a line that says what is wrong`);
  Deno.test({ name, ignore: !mayRead.isAllowed }, async () => {
    assertEquals(await run(...args.split(" ")), { exitCode, out: "", err: `drafty: ${line}\n` });
  });
}

Deno.test("an error is JSON where --json was given, also one of the arguments", async () => {
  for (const args of [["client", "--json", "--json", "ping"], ["log", "--json"], ["nothing", "--json"]]) {
    const { exitCode, out, err } = await run(...args);
    assertEquals([exitCode, out], [2, ""]);
    const { error, ...rest } = JSON.parse(err);
    assertEquals([typeof error, rest], ["string", { code: "badUsage", exit_code: 2 }]);
  }
  // It is a value here, not an option.
  assertStringIncludes((await run("client", "get", "--", "--json", "x")).err, "drafty: ");
});

const { isAllowed, named } = await permitted("read");

Deno.test({
  name: named("drafty with a configuration that is wrong: exit 3 and a line that says where"),
  ignore: !isAllowed,
  async fn() {
    const missing = await run("client", "--config", "/nowhere/cluster.toml", "ping");
    assertEquals(missing, {
      exitCode: 3,
      out: "",
      err: "drafty: /nowhere/cluster.toml: no such file; " +
        "give the path of a cluster.toml, or leave --config out\n",
    });
    const config = fileURLToPath(new URL("../../cluster.toml", import.meta.url));
    const absent = await run("--node", "9", "--config", config);
    assertEquals(absent, {
      exitCode: 3,
      out: "",
      err:
        `drafty: ${config}: there is no node 9; its nodes are 1, 2, 3; to add it to a running cluster: drafty client register 9 HOST:PEER:CLIENT, then start it with --join HOST:CLIENT of another node\n`,
    });
    const belowFile = await run("log", `${config}/1`);
    assertStringIncludes(belowFile.err, "is not there");
    for (const log of [["--log", "json"], ["--log=json"]]) {
      const { err } = await run("--node", "9", "--config", config, ...log);
      const { error, code, exit_code } = JSON.parse(err);
      assertEquals([`drafty: ${error}\n`, code, exit_code], [absent.err, "nodeWithoutCluster", 3]);
    }
  },
});

Deno.test("drafty version, in whatever way it is asked, prints the version", async () => {
  for (const flag of ["--version", "-V", "version", "Version", "--VERSION"]) {
    assertEquals(await run(flag), { exitCode: 0, out: `drafty ${VERSION}\n`, err: "" });
  }
});

Deno.test({
  name: named("every exit code of the program is in the one table of docs/operations.md, and no other"),
  ignore: !isAllowed,
  fn() {
    const root = new URL("../../", import.meta.url);
    const text = Deno.readTextFileSync(new URL("docs/operations.md", root));
    const section = text.split(/^## /m).find((part) => part.startsWith("Exit codes")) ?? "";
    const documented = [...section.matchAll(/^\| (\d+) +\| ([^|]+?) +\|/gm)].map(([, code, kind]) => [
      Number(code),
      kind,
    ]);
    const kinds: Readonly<Record<string, string>> = {
      dataDirectory: "data directory",
      io: "I/O",
      noAnswer: "no answer",
    };
    assertEquals(documented, Object.entries(EXIT_CODES).map(([name, code]) => [code, kinds[name] ?? name]));

    // Other layers have errors with exit codes of their own.
    const known = new Set<number>(Object.values(EXIT_CODES));
    for (const path of sourceFilesIn(new URL("src/", root))) {
      for (
        const [written, code] of Deno.readTextFileSync(path).matchAll(
          /(?:exitCode|EXIT_\w+)\b[:=\s]+(\d+)\b/g,
        )
      ) {
        assert(known.has(Number(code)) || written.includes("INTERRUPTED"), `${path}: ${written}`);
      }
    }
  },
});

function* sourceFilesIn(folder: URL): Generator<URL> {
  for (const { name, isDirectory } of Deno.readDirSync(folder)) {
    const path = new URL(isDirectory ? `${name}/` : name, folder);
    if (isDirectory) yield* sourceFilesIn(path);
    else yield path;
  }
}

Deno.test({
  name: named("the version in deno.json is the one that is printed"),
  ignore: !isAllowed,
  fn() {
    const text = Deno.readTextFileSync(new URL("../../deno.json", import.meta.url));
    assertEquals(JSON.parse(text).version, VERSION);
  },
});

Deno.test("drafty alone shows the commands and exits as a mistake", async () => {
  const { exitCode, out, err } = await run();
  assertEquals([exitCode, out], [2, ""]);
  for (const command of COMMANDS) assertStringIncludes(err, `  ${command.name} `);
});

Deno.test("drafty help, --help and -h list every command", async () => {
  for (const args of [["help"], ["--help"], ["-h"], ["HELP"], ["help", "help"]]) {
    const { exitCode, out, err } = await run(...args);
    assertEquals([exitCode, err], [0, ""]);
    for (const command of COMMANDS) assertStringIncludes(out, `  ${command.name} `);
    assertStringIncludes(out, "--node N");
  }
});

/** The text without its line breaks, and without the backslashes that join commands over them. */
function unfolded(text: string): string {
  return text.replaceAll(/( \\)?\s+/g, " ");
}

function assertDescribes(text: string, { options, usage = [], examples }: CommandText): void {
  for (const option of options) assertStringIncludes(text, `  --${option.name}`);
  for (const line of usage) assertStringIncludes(unfolded(text), unfolded(` drafty ${line}`));
  assert(examples.length > 0);
  for (const example of examples) assertStringIncludes(unfolded(text), ` ${example} `);
}

for (const command of [NODE_COMMAND, ...COMMANDS]) {
  Deno.test(`drafty help ${command.name} shows its usage, each option and examples, as does its --help`, async () => {
    const { exitCode, out, err } = await run("help", command.name);
    assertEquals([exitCode, err], [0, ""]);
    assertDescribes(out, command);
    const args = command === NODE_COMMAND ? ["--node", "1", "--help"] : [command.name, "--help"];
    assertEquals((await run(...args)).out, out);
  });
}

for (const command of CLIENT_COMMANDS) {
  Deno.test(`drafty help client ${command.name} is a page of its own, however it is asked for`, async () => {
    const { exitCode, out, err } = await run("help", "client", command.name);
    assertEquals([exitCode, err], [0, ""]);
    assertDescribes(out, command);
    assertStringIncludes(unfolded(out), `drafty client ${command.name}`);
    assertStringIncludes((await run("help", "client")).out, `  ${command.name} `);
    const { name } = command;
    // "explain" has a page of its own: it is a command without "client" too.
    const isOwn = COMMANDS.some((command) => command.name === name);
    for (
      const args of [
        ...(isOwn ? [] : [["help", name]]),
        ["client", name, "--help"],
        ["client", "help", name],
        ["client", "2", name.toUpperCase(), "-h"],
        ...(command.aliases ?? []).map((alias) => ["help", "client", alias]),
      ]
    ) {
      assertEquals((await run(...args)).out, out, args.join(" "));
    }
  });
}

Deno.test("client help is the page of the client", async () => {
  assertEquals((await run("client", "help")).out, (await run("help", "client")).out);
});

Deno.test("help is folded at blanks, on a screen of 80 and of 40 columns", async () => {
  const topics = [
    [],
    ...[NODE_COMMAND, ...COMMANDS].map(({ name }) => [name]),
    ...CLIENT_COMMANDS.map(({ name }) => ["client", name]),
  ];
  for (const topic of topics) {
    const wide = unfolded((await run("help", ...topic)).out);
    for (const columns of [80, 40]) {
      const { out } = await runWith({ columns }, "help", ...topic);
      // A word that is longer than the line stays whole.
      const isTooLong = (line: string) => line.length > columns && line.trim().includes(" ");
      assertEquals(out.split("\n").filter(isTooLong), [], `${topic.join(" ")} at ${columns}`);
      assertEquals(unfolded(out), wide);
    }
  }
});

Deno.test("main() ends quietly when the reader of standard output has gone", async () => {
  let err = "";
  const io = {
    ...SILENT_IO,
    out(): void {
      throw new ClosedPipe();
    },
    err: (text: string) => void (err += text),
  };
  assertEquals(await main(["help"], io), 0);
  assertEquals(err, "");
});

Deno.test("main() says a mistake of its own in one line, without a stack trace", async () => {
  let err = "";
  const io = {
    ...SILENT_IO,
    out(): void {
      throw new TypeError("first line\n    at somewhere");
    },
    err: (text: string) => void (err += text),
  };
  assertEquals(await main(["help"], io), 70);
  assertEquals(err, "drafty: internal error, please report it: first line at somewhere\n");
});

Deno.test("no error repeats a token, wherever it was typed", async () => {
  const token = `drafty_${"aB3".repeat(14)}x`;
  for (const args of [[token], ["--node", "1", token], ["client", "--server", `${token}@a:1`, "ping"]]) {
    const { exitCode, err } = await run(...args);
    assertEquals([exitCode, err.includes("aB3"), err.includes("(a token)")], [2, false, true], err);
  }
});
