import { fileURLToPath } from "node:url";
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { redactTokens } from "../../src/config/secrets.ts";
import { type Command, loadCommands } from "../../src/cli/command.ts";
import { listOptions } from "../../src/cli/arguments.ts";
import { CLIENT_OPTIONS } from "../../src/cli/options.ts";
import { COMMANDS as TABLE } from "../../src/cli/commands.ts";
import { EXIT_CODES } from "../../src/cli/errors.ts";
import { ClosedPipe } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";
import { VERSION } from "../../src/version.ts";
import { failureText, permitted, run, runWith, SILENT_IO } from "../support/cli/capture.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/main.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);
const COMMANDS = await loadCommands(TABLE);
const CLIENT_COMMANDS = COMMANDS.filter(({ isClient }) => isClient);

const USAGE_ERRORS = [
  "clinet ping",
  "xyzzy-plugh",
  "stauts",
  "2",
  "client get k --seed 4",
  "sim --seeds 4",
  "--node 1 --stale",
  "node 1",
  "member",
  "member rm 3",
  "member add 4",
  "leader",
  "regster",
  "serve 1",
  "explain 1 2",
  "--nod 1",
  "-x",
  "--node",
  "--node --data d",
  "--node=",
  "--node 1 --node 2",
  "--node 0",
  "--node 1.5",
  "--node 70000",
  "--data d",
  "--version now",
  "version now",
  "help client put k",
  "help put k",
  "help log put",
  "del a b",
  "help me",
  "help clent",
  "demo fast",
  "client",
  "client gte k",
  "client get",
  "client get a b --raw",
  "client --db delete get k",
  "token remove bob --prefix shop/",
  "dev --nodes 3",
  "touch k",
  "client data x y",
  "client set k",
  "client lock deploy",
  "client lock deploy ls -la",
  "client get k -x",
  "put k -Xmx2g",
  "put k -Xms",
  "client incr k",
  "client put k",
  "client put k v --from f",
  "client get k --raw --out f",
  "client put k v w",
  "client put price 10 2",
  "client status 2",
  "client ping x",
  "client 1 putrnd 2",
  "client --node 1 putrnd 2",
  "client --node 1 --server a:1 ping",
  "client --server 9001 ping",
  "client --server a:70000 ping",
  "client --timeout 1O0ms ping",
  "client --timeout 5 ping",
  "client --timeout 0s ping",
  "client --timeout -1s ping",
  "client --guid 12 delete k",
  "client --json=yes ping",
  "client --stale --stale get k",
  "client --stale put k v",
  "client put k caf\ufffd",
  "client --server 127.0.0.1:1 delete -- --x --y",
];

// Client commands read the configuration file.
const mayRead = await permitted("read");
for (const args of USAGE_ERRORS) {
  const name = mayRead.named(`drafty ${args} is a usage error`);
  Deno.test({ name, ignore: !mayRead.isAllowed }, async () => {
    golden(`drafty ${args}`, failureText(await run(...args.split(" ")), 2));
  });
}

Deno.test("--json formats errors as JSON, including argument parsing errors", async () => {
  for (const args of [["client", "--json", "--json", "ping"], ["log", "--json"], ["nothing", "--json"]]) {
    const { exitCode, out, err } = await run(...args);
    assertEquals([exitCode, out], [2, ""]);
    const { error, ...rest } = JSON.parse(err);
    assertEquals([typeof error, rest], ["string", { code: "badUsage", exit_code: 2 }]);
  }
  // It is a value here, not an option.
  assertStringIncludes((await run("client", "delete", "--", "--json", "x")).err, "drafty: ");
});

const { isAllowed, named } = await permitted("read");

Deno.test({
  name: named("a configuration error exits with 3 and reports its location"),
  ignore: !isAllowed,
  // A starting node revokes permissions. With its own set, this test does not affect later ones.
  permissions: { read: "inherit", write: "inherit", net: "inherit", env: "inherit", sys: "inherit" },
  async fn() {
    const missing = await run("client", "--config", "/nowhere/cluster.toml", "ping");
    golden("missing-config", failureText(missing, 3));
    const config = fileURLToPath(new URL("../../cluster.toml", import.meta.url));
    const absent = await run("--node", "9", "--config", config);
    golden("unknown-node", failureText(absent, 3).replaceAll(config, "CONFIG"));
    const belowFile = await run("log", `${config}/1`);
    golden("directory-below-file", belowFile.err.replaceAll(config, "CONFIG"));
    for (const log of [["--log", "json"], ["--log=json"]]) {
      const { err } = await run("--node", "9", "--config", config, ...log);
      const { error, code, exit_code } = JSON.parse(err);
      assertEquals([`drafty: ${error}\n`, code, exit_code], [absent.err, "nodeWithoutCluster", 3]);
    }
  },
});

Deno.test("every spelling of drafty version prints the version", async () => {
  for (const flag of ["--version", "-V", "version", "Version", "--VERSION"]) {
    assertEquals(await run(flag), { exitCode: 0, out: `drafty ${VERSION}\n`, err: "" });
  }
});

Deno.test({
  name: named("docs/reference/errors.md lists exactly the exit codes in use"),
  ignore: !isAllowed,
  fn() {
    const root = new URL("../../", import.meta.url);
    const text = Deno.readTextFileSync(new URL("docs/reference/errors.md", root));
    const section = text.split(/^## /m).find((part) => part.startsWith("Exit codes")) ?? "";
    const documented = [...section.matchAll(/^\| (\d+) +\| ([^|]+?) +\|/gm)].map(([, code, kind]) => [
      Number(code),
      kind,
    ]);
    const kinds: Readonly<Record<string, string>> = {
      dataDirectory: "data directory",
      io: "I/O",
      lockLost: "lock lost",
      resultLost: "result lost",
    };
    assertEquals(documented, Object.entries(EXIT_CODES).map(([name, code]) => [code, kinds[name] ?? name]));

    // Other layers have errors with exit codes of their own.
    const known = new Set<number>(Object.values(EXIT_CODES));
    for (const path of walkFiles(new URL("src/", root))) {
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

function* walkFiles(folder: URL): Generator<URL> {
  for (const { name, isDirectory } of Deno.readDirSync(folder)) {
    const path = new URL(isDirectory ? `${name}/` : name, folder);
    if (isDirectory) yield* walkFiles(path);
    else yield path;
  }
}

Deno.test({
  name: named("the printed version matches deno.json"),
  ignore: !isAllowed,
  fn() {
    const text = Deno.readTextFileSync(new URL("../../deno.json", import.meta.url));
    assertEquals(JSON.parse(text).version, VERSION);
  },
});

Deno.test("drafty without arguments lists the commands and exits with 2", async () => {
  const { exitCode, out, err } = await run();
  assertEquals([exitCode, out], [2, ""]);
  assertListsCommands(err);
});

Deno.test("drafty help, --help and -h list every command", async () => {
  for (const args of [["help"], ["--help"], ["-h"], ["HELP"], ["help", "help"]]) {
    const { exitCode, out, err } = await run(...args);
    assertEquals([exitCode, err], [0, ""]);
    assertListsCommands(out);
    golden("overview", out.replace(VERSION, "VERSION"));
  }
});

/** Removes line breaks and shell line continuations. */
function unwrap(text: string): string {
  return text.replaceAll(/( \\)?\s+/g, " ");
}

function assertDescribes(text: string, { options, usage = [], examples, isClient }: Command): void {
  for (const { key, name } of listOptions(options)) {
    if (!isClient || !(key in CLIENT_OPTIONS)) assertStringIncludes(text, `  --${name}`);
  }
  for (const line of usage) assertStringIncludes(unwrap(text), unwrap(` drafty ${line}`));
  assert(examples.length > 0);
  for (const example of examples) assertStringIncludes(unwrap(text), ` ${example} `);
}

for (const command of COMMANDS) {
  Deno.test(`drafty help ${command.name} shows its usage, each option and examples, as does its --help`, async () => {
    const { exitCode, out, err } = await run("help", ...command.name.split(" "));
    assertEquals([exitCode, err], [0, ""]);
    assertDescribes(out, command);
    const args = [...command.name.split(" "), "--help"];
    assertEquals((await run(...args)).out, out);
  });
}

for (const command of CLIENT_COMMANDS) {
  Deno.test(`every way of requesting help for client ${command.name} prints its page`, async () => {
    const { exitCode, out, err } = await run("help", "client", ...command.name.split(" "));
    assertEquals([exitCode, err], [0, ""]);
    assertDescribes(out, command);
    assertStringIncludes(unwrap(out), `drafty ${command.name}`);
    const words = command.name.split(" ");
    for (
      const args of [
        ["help", ...words],
        ["client", ...words, "--help"],
        ["client", "help", ...words],
        [
          "client",
          "node" in command.options ? "2" : "--json",
          ...words.map((word) => word.toUpperCase()),
          "-h",
        ],
        ...(command.aliases ?? []).map((alias) => ["help", "client", alias]),
      ]
    ) {
      assertEquals((await run(...args)).out, out, args.join(" "));
    }
  });
}

Deno.test("client help is the same as help client", async () => {
  assertEquals((await run("client", "help")).out, (await run("help", "client")).out);
});

Deno.test("help is word-wrapped at 80 and 40 columns", async () => {
  const topics = [
    [],
    ...COMMANDS.map(({ name }) => name.split(" ")),
    ["member"],
  ];
  for (const topic of topics) {
    const wide = unwrap((await run("help", ...topic)).out);
    for (const columns of [80, 40]) {
      const { out } = await runWith({ columns }, "help", ...topic);
      // A word longer than the line is not split.
      const isTooLong = (line: string) => line.length > columns && line.trim().includes(" ");
      assertEquals(out.split("\n").filter(isTooLong), [], `${topic.join(" ")} at ${columns}`);
      assertEquals(unwrap(out), wide);
    }
  }
});

Deno.test("main() exits silently on a broken stdout pipe", async () => {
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

Deno.test("main() reports an internal error on one line without a stack trace", async () => {
  let err = "";
  const io = {
    ...SILENT_IO,
    out(): void {
      throw new TypeError("first line\n    at somewhere");
    },
    err: (text: string) => void (err += text),
  };
  assertEquals(await main(["help"], io), 70);
  golden("internal-error", err);
});

Deno.test("errors redact a token in any argument position", async () => {
  const token = `drafty_${"aB3".repeat(14)}x`;
  for (const args of [[token], ["--node", "1", token], ["client", "--server", `${token}@a:1`, "ping"]]) {
    const { exitCode, err } = await run(...args);
    assertEquals([exitCode, err.includes("aB3"), err.includes(redactTokens(token))], [2, false, true], err);
  }
});

Deno.test("the original command names resolve to the canonical commands", async () => {
  for (
    const [original, canonical] of Object.entries({
      "--node 1": "serve",
      "client register": "member add",
      "client deregister": "member remove",
      "client members": "member list",
      "client transfer": "member transfer",
    })
  ) {
    assertStringIncludes((await run(...original.split(" "), "--help")).out, `drafty ${canonical}: `);
  }
});

function assertListsCommands(help: string): void {
  const listed = help.match(/^ {2}\w+(, \w+)*/gm)?.flatMap((row) => row.trim().split(", "));
  // `set` is only there for the users of the original systems.
  assertEquals(
    new Set([...listed ?? [], "set"]),
    new Set([...COMMANDS.map(({ name }) => name.split(" ")[0]), "version"]),
  );
  assert(help.trimEnd().split("\n").length <= 45, help);
}
