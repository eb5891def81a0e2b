/** The quick bundle: when it runs, what it prints, and the script's cached copy of it. */
import { assert, assertEquals, assertLess, assertNotEquals } from "@std/assert";
import { chmodSync, chownSync, readdirSync, statSync, truncateSync, utimesSync } from "node:fs";
import { createBundle, createQuickBundle, writeScript } from "../../../tools/build.ts";
import { CODE_CACHE_CHECK, embedQuickBundle, formatProgramImports } from "../../../tools/quick_bundle.ts";
import { shellQuoted } from "../../../src/cli/formats/shell_quoting.ts";
import { allocateAddresses, formatNodeTables } from "../../../src/cli/commands/demo/local_addresses.ts";
import { COMPILE_HINTS_FLAG } from "../../../src/cli/self.ts";
import { OLDEST_DENO, TESTED_DENO } from "../../../src/platform/deno_version.ts";
import { processProblem, testOnProcesses } from "../../support/registration.ts";

const DENO = shellQuoted(Deno.execPath());
/** Stand-ins for the two bundles. The quick one fails, to show that the whole program does not then run too. */
const QUICK = 'console.log("quick");\nDeno.exit(7);\n';
const WHOLE = 'console.log("whole");\n';
const RAN_QUICK = { code: 7, stdout: "quick\n", stderr: "" };
const RAN_WHOLE = { code: 0, stdout: "whole\n", stderr: "" };
/** Valid JavaScript of the same length as `QUICK`. */
const ALTERED = QUICK.replace("quick", "wrong");
const OTHER_USER = 65534;
const rootProblem = processProblem ?? (Deno.uid() === 0 ? undefined : "needs root, to act as another user");

/** A temporary home directory with a cache folder. Its name has characters that are special in URLs and shells. */
class Home implements Disposable {
  readonly path = Deno.makeTempDirSync({ prefix: "drafty's #1, 100% " });
  readonly cache = `${this.path}/.cache`;
  readonly folder = `${this.cache}/drafty`;

  constructor() {
    Deno.mkdirSync(this.cache);
  }

  /** Creates a home with the script `drafty`, which has run once and has thus cached its quick bundle. */
  static async withCopy(): Promise<Home> {
    const home = new Home();
    await writeScript(`${home.path}/drafty`, WHOLE, DENO, await embedQuickBundle(QUICK));
    assertEquals(await home.run("./drafty get k"), RAN_QUICK);
    return home;
  }

  /** The path of the only file in the folder of copies. */
  get copy(): string {
    const names = readdirSync(this.folder);
    assertEquals(names.length, 1, names.join());
    return `${this.folder}/${names[0]}`;
  }

  async run(script: string): Promise<{ code: number; stdout: string; stderr: string }> {
    const env = { HOME: this.path, PATH: Deno.env.get("PATH")! };
    const options = { args: ["-c", script], cwd: this.path, clearEnv: true, env };
    const { code, stdout, stderr } = await new Deno.Command("sh", options).output();
    return { code, stdout: new TextDecoder().decode(stdout), stderr: new TextDecoder().decode(stderr) };
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.path, { recursive: true });
  }
}

/** Writes a stand-in for the npm command, as `npm`. */
async function writeNpmCommand({ path }: Home): Promise<void> {
  Deno.writeTextFileSync(`${path}/quick.js`, QUICK);
  Deno.writeTextFileSync(`${path}/drafty.js`, WHOLE);
  const imports = formatProgramImports('import.meta.resolve("./")');
  await writeScript(`${path}/npm`, imports, DENO, CODE_CACHE_CHECK);
}

function setAge(path: string, hours: number): void {
  const time = new Date(Date.now() - hours * 3_600_000);
  utimesSync(path, time, time);
}

testOnProcesses(
  "the script and the npm command load the quick bundle only for a client command",
  async () => {
    using home = await Home.withCopy();
    await writeNpmCommand(home);
    const quick = ["status", "client putrnd", "--node 1 get serve", "lock l -- backup"];
    const whole = ["", "help get", "backup get", "serve --config status", "--node 1 --data db"];
    for (const program of ["./drafty", "./npm"]) {
      for (const args of [...quick, ...whole]) {
        const line = `${program} ${args}`;
        assertEquals(await home.run(line), quick.includes(args) ? RAN_QUICK : RAN_WHOLE, line);
      }
    }
  },
);

testOnProcesses("the npm command skips the quick bundle if Deno cannot keep a code cache", async () => {
  using home = new Home();
  await writeNpmCommand(home);
  assertEquals(await home.run("DENO_DIR=/dev/null/cache ./npm get k"), RAN_WHOLE);
  Deno.writeTextFileSync(`${home.path}/drafty.js`, 'console.log(Deno.env.has("DRAFTY_NO_CODE_CACHE"))');
  assertEquals((await home.run("DENO_DIR=/dev/null/cache ./npm get k")).stdout, "false\n");
});

testOnProcesses("the script passes Deno no copy whose path it would misread", async () => {
  using home = await Home.withCopy();
  const runIn = (folder: string) => home.run(`mkdir -p ${folder} && DENO_DIR=${folder} ./drafty get k`);
  await home.run("mkdir -p deep/er && ln -s deep/er link");
  for (const folder of ["x:y", '"$PWD/link/../cache"']) assertEquals(await runIn(folder), RAN_WHOLE, folder);
  if (Deno.build.os === "linux") assertEquals(await runIn(`"$PWD/$(printf 'a\\377b')"`), RAN_WHOLE);
  assertEquals(await runIn('"$PWD/josé"'), RAN_QUICK);
});

testOnProcesses(
  "the launcher enables compile hints only for the tested Deno, since others may refuse",
  async () => {
    using home = new Home();
    await writeScript(`${home.path}/drafty`, WHOLE, "./stand-in");
    for (const version of [OLDEST_DENO, TESTED_DENO, "2.99.0"]) {
      const standIn = `#!/bin/sh\nif [ "$1" = -V ]; then echo deno ${version}; else echo "$@"; fi\n`;
      Deno.writeTextFileSync(`${home.path}/stand-in`, standIn, { mode: 0o755 });
      const { stdout } = await home.run("./drafty get k");
      assertEquals(stdout.includes(COMPILE_HINTS_FLAG), version === TESTED_DENO, version);
    }
  },
);

testOnProcesses("the script reuses its copy, which only the user can read and write", async () => {
  using home = await Home.withCopy();
  const { ino } = statSync(home.copy);
  assertEquals(await home.run("./drafty get k"), RAN_QUICK);
  assertEquals(statSync(home.copy).ino, ino);
  assertEquals([home.folder, home.copy].map((path) => statSync(path).mode & 0o777), [0o700, 0o600]);
});

/** What may have happened to a copy that the script must then replace. */
const DAMAGE: Record<string, (copy: string) => void> = {
  "is missing": (copy) => Deno.removeSync(copy),
  "is empty": (copy) => truncateSync(copy),
  "is truncated": (copy) => truncateSync(copy, 15),
  "is truncated between two statements": (copy) => truncateSync(copy, QUICK.indexOf("\n")),
  "has other content of the same size": (copy) => Deno.writeTextFileSync(copy, ALTERED),
  "its group can write": (copy) => chmodSync(copy, 0o620),
  "anyone can write": (copy) => chmodSync(copy, 0o602),
  "is old enough for another version to delete it soon": (copy) => setAge(copy, 25),
  "belongs to another user": (copy) => chownSync(copy, OTHER_USER, OTHER_USER),
};

for (const [name, damage] of Object.entries(DAMAGE)) {
  testOnProcesses(`the script replaces a copy that ${name}, and runs the command once`, async () => {
    using home = await Home.withCopy();
    const { copy } = home;
    Deno.linkSync(copy, `${home.path}/original`); // keeps its inode number from being reused
    damage(copy);
    assertEquals(await home.run("./drafty get k"), RAN_QUICK);
    assertNotEquals(statSync(home.copy).ino, statSync(`${home.path}/original`).ino);
  }, name.includes("another user") ? rootProblem : processProblem);
}

/** Ways in which another user could replace an intact copy between its check and its use. */
const EXPOSURES: Record<string, (home: Home) => void> = {
  "that its group can write": ({ folder }) => chmodSync(folder, 0o770),
  "that anyone can write": ({ folder }) => chmodSync(folder, 0o707),
  "of another user": ({ folder }) => chownSync(folder, OTHER_USER, OTHER_USER),
  "in the cache of another user": ({ cache }) => chownSync(cache, OTHER_USER, OTHER_USER),
};

for (const [name, expose] of Object.entries(EXPOSURES)) {
  testOnProcesses(`the script neither runs nor writes a copy in a folder ${name}`, async () => {
    using home = await Home.withCopy();
    expose(home);
    assertEquals(await home.run("./drafty get k"), RAN_WHOLE);
    Deno.removeSync(home.copy);
    assertEquals(await home.run("./drafty get k"), RAN_WHOLE);
    assertEquals(readdirSync(home.folder), []);
  }, name.includes("another user") ? rootProblem : processProblem);
}

testOnProcesses("the whole program runs the command if no copy can be written", async () => {
  using home = await Home.withCopy();
  Deno.removeSync(home.copy);
  // As on a full disk, a file can be created but not filled.
  assertEquals(await home.run("ulimit -f 0; ./drafty get k"), RAN_WHOLE);
  assertEquals(readdirSync(home.folder), []);
  // Unlike permissions, a file in place of the folder stops root too.
  Deno.removeSync(home.folder);
  Deno.writeTextFileSync(home.folder, "");
  assertEquals(await home.run("./drafty get k"), RAN_WHOLE);
  assertEquals(await home.run("DENO_DIR=/dev/null/cache ./drafty get k"), RAN_WHOLE);
});

testOnProcesses("each version runs its own copy, and deletes those that are no longer used", async () => {
  using home = await Home.withCopy();
  const { copy } = home;
  const [unfinished, unrelated] = [`${copy}.123`, `${home.folder}/notes.txt`];
  for (const path of [unfinished, unrelated]) {
    Deno.writeTextFileSync(path, "");
    setAge(path, 49);
  }
  setAge(copy, 47);
  const isKept = (path: string) => statSync(path, { throwIfNoEntry: false }) !== undefined;
  const runVersion = async (name: string) => {
    await writeScript(
      `${home.path}/${name}`,
      WHOLE,
      DENO,
      await embedQuickBundle(QUICK.replace("quick", name)),
    );
    assertEquals(await home.run(`./${name} get k`), { ...RAN_QUICK, stdout: `${name}\n` });
  };
  await runVersion("second");
  assertEquals([copy, unfinished, unrelated].map(isKept), [true, false, true]);
  setAge(copy, 49);
  await runVersion("third");
  assertEquals([copy, unrelated].map(isKept), [false, true]);
});

testOnProcesses(
  "commands that unpack the copy at the same time each run once, with their own input",
  async () => {
    using home = await Home.withCopy();
    await writeScript(
      `${home.path}/drafty`,
      WHOLE,
      DENO,
      await embedQuickBundle("await Deno.stdin.readable.pipeTo(Deno.stdout.writable); Deno.exit();"),
    );
    const inputs = ["a", "b", "c", "d"];
    const results = await Promise.all(inputs.map((input) => home.run(`printf ${input} | ./drafty put k`)));
    assertEquals(results, inputs.map((stdout) => ({ code: 0, stdout, stderr: "" })));
  },
);

testOnProcesses("the real quick bundle", async (t) => {
  using home = new Home();
  const [quickBundle, bundle] = await Promise.all([createQuickBundle(), createBundle()]);
  await writeScript(
    `${home.path}/drafty`,
    `console.error("whole program");\n${bundle}`,
    DENO,
    await embedQuickBundle(quickBundle),
  );
  await writeScript(`${home.path}/plain`, bundle, DENO);
  Deno.writeTextFileSync(
    `${home.path}/cluster.toml`,
    formatNodeTables(allocateAddresses(1, { hasHttp: false })),
  );
  const nodeOptions = { args: ["--node", "1"], cwd: home.path, stdout: "null", stderr: "null" } as const;
  await using _node = new Deno.Command(`${home.path}/plain`, { ...nodeOptions, args: [...nodeOptions.args] })
    .spawn();
  assertEquals((await home.run("./plain put k v --timeout 1m")).stdout, "OK\n");

  await t.step("is small, and has no server code", () => {
    assertLess(quickBundle.length, bundle.length / 3);
    assertEquals(quickBundle.match(/^\/\/ src\/(api|kv|net|node|service)\/.*/gm), null);
    assert(quickBundle.startsWith("//# allFunctionsCalledOnLoad\n"));
  });

  await t.step("runs a valid command alone, with the whole program's output and exit code", async () => {
    const lines = ["put k v", "client 1 get k", "--json get missing", "put k v --if-absent", "increment k"];
    for (
      const line of [...lines, "lock l -- sh -c 'echo held; exit 42'", "get k --config missing.toml --json"]
    ) {
      assertEquals(await home.run(`./drafty ${line}`), await home.run(`./plain ${line}`), line);
    }
  });

  await t.step("runs a short command without the timers that make Deno load node:timers", async () => {
    const traps = ["setTimeout", "clearTimeout", "setInterval", "clearInterval"]
      .map((name) => `Object.defineProperty(globalThis, "${name}", { get: () => Deno.exit(99) });`);
    await writeScript(
      `${home.path}/trapped`,
      WHOLE,
      DENO,
      await embedQuickBundle(traps.join("") + quickBundle),
    );
    assertEquals(await home.run("./trapped put k v"), { code: 0, stdout: "OK\n", stderr: "" });
  });

  await t.step("leaves help and mistakes to the whole program", async () => {
    for (const line of [
      "get --help",
      "get",
      "get k --hosts h",
      "1 get k",
      "gte db",
      `get "$(printf '\\357\\277\\275')"`,
    ]) {
      const expected = await home.run(`./plain ${line}`);
      const stderr = `whole program\n${expected.stderr}`;
      assertEquals(await home.run(`./drafty ${line}`), { ...expected, stderr }, line);
    }
  });
});
