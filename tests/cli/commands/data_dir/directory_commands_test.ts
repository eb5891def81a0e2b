/** Tests `drafty log` and `drafty check` on real data directories. */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { encodeMembership } from "../../../../packraft/mod.ts";
import { withDirectory } from "../../../../src/cli/commands/data_dir/data_directory_argument.ts";
import { CommandError, toErrorReport } from "../../../../src/cli/errors.ts";
import { FileSystemError } from "../../../../src/storage/file_system.ts";
import { assertSnakeCase, run } from "../../../support/cli/capture.ts";
import { append, directoryTest, flipBit, normalize, readFiles } from "../../node_directory.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/directory_commands.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

directoryTest("drafty log prints the node identity, segments and entries", async (path) => {
  const { exitCode, out, err } = await run("log", path);
  assertEquals([exitCode, err], [0, ""]);
  const lines = out.split("\n");
  golden("log", normalize(out, path));
  assert(lines.filter((line) => line.startsWith("log-")).length > 2);
});

directoryTest(
  "drafty log --first --last selects a range, and --json prints one object per line",
  async (path) => {
    const { exitCode, out } = await run("log", path, "--first", "5", "--last", "6", "--json");
    assertEquals(exitCode, 0);
    const objects = out.trim().split("\n").map((line) => JSON.parse(line));
    assertEquals(objects[0].kind, "directory");
    assertSnakeCase(objects);
    assert(objects.some(({ kind }) => kind === "hard_state"));
    const entries = objects.filter(({ kind }) => kind === "entry");
    assertEquals(entries.map(({ index, entry, key, value }) => [index, entry, key, value]), [
      [5, "put", "key 5", "value 5"],
      [6, "put", "key 6", "value 6"],
    ]);
    for (const args of [["--first", "0"], ["--last", "x"], ["--first", "7", "--last", "6"]]) {
      assertEquals((await run("log", path, ...args)).exitCode, 2);
    }
  },
);

directoryTest(
  "drafty check passes an intact directory without modifying it",
  async (path) => {
    const before = readFiles(path);
    const { exitCode, out } = await run("check", path);
    assertEquals(exitCode, 0, out);
    golden("check-intact", normalize(out, path));
    const found = JSON.parse((await run("check", `${path}/`, "--json")).out);
    assertSnakeCase(found);
    const { ok, last_index: lastIndex, disk_state: diskState, node } = found;
    assertEquals([ok, lastIndex, found.last_term, diskState, node], [true, 31, 2, "intact", 3]);
    assertEquals(readFiles(path), before);
  },
);

directoryTest(
  "log and check locate mid-log corruption, print what is readable and exit with 5",
  async (path) => {
    flipBit(`${path}/log-0000000000000002.pack`, 700);
    const before = readFiles(path);
    const check = await run("check", path);
    assertEquals(check.exitCode, 5);
    golden("check-corrupt", normalize(check.out, path));
    const log = await run("log", path);
    assertEquals(log.exitCode, 5);
    assertStringIncludes(log.out, "value 31");
    golden("log-corrupt", normalize(log.out, path));
    assertEquals(readFiles(path), before);
  },
);

directoryTest("check accepts a torn tail and reports that startup truncates it", async (path) => {
  const last = [...readFiles(path).keys()].filter((name) => name.startsWith("log-")).sort().at(-1) ?? "";
  Deno.writeFileSync(`${path}/${last}`, new Uint8Array(9).fill(7), { append: true });
  const { exitCode, out } = await run("check", path);
  assertEquals(exitCode, 0, out);
  golden("check-torn-tail", normalize(out, path));
});

directoryTest(
  "check exits with 4 for an unknown file, and detects a copied directory",
  async (path) => {
    Deno.writeTextFileSync(`${path}/notes.txt`, "mine");
    const unknownFile = await run("check", path);
    assertEquals(unknownFile.exitCode, 4);
    golden("check-unknown-file", normalize(unknownFile.out, path));
    Deno.removeSync(`${path}/notes.txt`);
    const copy = `${path}-copy`;
    Deno.mkdirSync(copy, { mode: 0o700 });
    for (const { name } of Deno.readDirSync(path)) Deno.copyFileSync(`${path}/${name}`, `${copy}/${name}`);
    const copied = await run("check", copy);
    assertEquals(copied.exitCode, 0, copied.out);
    golden("check-copy", normalize(copied.out, path));
  },
);

directoryTest(
  "an invalid data directory exits with 4, and invalid arguments with 2",
  async (path) => {
    for (const command of ["log", "check"]) {
      assertEquals((await run(command)).exitCode, 2);
      assertEquals((await run(command, path, path)).exitCode, 2);
      const absent = await run(command, `${path}-absent`);
      assertEquals(absent.exitCode, 4);
      golden(`${command}-missing`, normalize(absent.err, path));
      const file = await run(command, `${path}/lock`);
      assertEquals(file.exitCode, command === "check" ? 5 : 4);
    }
  },
);

directoryTest("drafty log lists the members of a configuration entry", async (path) => {
  const common = { host: "127.0.0.1", incarnation: 0, admission: 0 } as const;
  const data = encodeMembership({
    clusterUid: "",
    hasAddresses: false,
    members: [
      { ...common, id: 3, peerPort: 8003, clientPort: 9003, role: "voter" },
      { ...common, id: 4, peerPort: 8004, clientPort: 9004, role: "learner" },
    ],
    levels: ["0.3.0"],
  });
  append(path, { index: 32, term: 2, kind: "configuration", data });
  golden("log-membership", (await run("log", path)).out.split("\n").filter((line) => line.includes("0.3.0")));
  const lines = (await run("log", path, "--first", "32", "--json")).out.trim().split("\n");
  const entry = lines.map((line) => JSON.parse(line)).find(({ kind }) => kind === "entry");
  assertSnakeCase(entry);
  assertEquals(
    [entry.entry, entry.levels, entry.members[1]],
    ["configuration", ["0.3.0"], {
      node: 4,
      host: "127.0.0.1",
      peer_port: 8004,
      client_port: 9004,
      role: "learner",
    }],
  );
});

directoryTest("commands detect a mix-up between a node's directory and its parent", async (path) => {
  const parent = path.replace(/\/3$/, "");
  for (const command of ["log", "check", "adopt", "recover"]) {
    const { exitCode, err } = await run(command, parent);
    assertEquals(exitCode, 4);
    golden(`${command}-parent-directory`, normalize(err, path));
  }
  const node = await run("--node", "1", "--data", path);
  assertEquals(node.exitCode, 4);
  golden("serve-node-directory", normalize(node.err, path));
  assertEquals([...Deno.readDirSync(path)].filter(({ isDirectory }) => isDirectory), []);
});

Deno.test("file system errors are not reported as internal errors", async () => {
  // Inject the error, because file permissions do not apply when the tests run as root.
  for (const [code, exitCode] of [["denied", 4], ["io", 6]] as const) {
    const run = () =>
      withDirectory("log", ["nowhere/1"], () => {
        throw new FileSystemError(code, "list", "nowhere/1", "Permission denied");
      });
    const error = await assertRejects(run, CommandError);
    golden(`file-system-${code}`, error.message);
    assertEquals(toErrorReport(error).exitCode, exitCode);
  }
});

directoryTest("check fails if the last segment or all segments are missing", async (path) => {
  const segments = [...readFiles(path).keys()].filter((name) => name.startsWith("log-")).sort();
  for (const lost of [segments.slice(-1), segments.slice(0, -1)]) {
    for (const name of lost) Deno.removeSync(`${path}/${name}`);
    const { exitCode, out } = await run("check", path);
    assertEquals(exitCode, 5, out);
    golden("check-missing-segment", normalize(out, path).split("\n").slice(2));
    assertEquals(JSON.parse((await run("check", path, "--json")).out).ok, false);
  }
  Deno.writeTextFileSync(`${path}/lock`, "");
  Deno.removeSync(`${path}/checkpoint`);
  golden("check-empty", normalize((await run("check", path)).out, path));
});

directoryTest(
  "check does not claim that startup repairs a directory that startup would reject",
  async (path) => {
    Deno.renameSync(`${path}/log-0000000000000002.pack`, `${path}/log-0000000000000002.pack.gz`);
    golden("check-renamed-segment", normalize((await run("check", path)).out, path));
  },
);

directoryTest("check fails for directory permissions that startup would reject", async (path) => {
  Deno.chmodSync(path, 0o755);
  const { exitCode, out } = await run("check", path);
  assertEquals(exitCode, 4, out);
  golden("check-mode", normalize(out, path));
  assertEquals(JSON.parse((await run("check", path, "--json")).out).ok, false);
  flipBit(`${path}/log-0000000000000002.pack`, 700);
  const damaged = await run("check", path);
  assertEquals(damaged.exitCode, 5);
  golden("check-mode-and-corrupt", normalize(damaged.out, path));
});

directoryTest("check reports the entries that log cannot decode, and exits with 10", async (path) => {
  append(path, { index: 32, term: 2, kind: "command", data: Uint8Array.of(0xff) });
  append(path, { index: 33, term: 2, kind: "command", data: Uint8Array.of(0xff) });
  assertStringIncludes(
    (await run("log", path)).out,
    "entry 32 of term 2: 1 B that this version cannot decode",
  );
  const { exitCode, out } = await run("check", path);
  assertEquals(exitCode, 10);
  assertStringIncludes(out, "cannot decode 2 log entries, starting at index 32");
});
