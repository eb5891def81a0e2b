/** `drafty adopt` and `drafty recover` as a person sees them: what they show, what they ask, what a wrong answer does. */
import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { main } from "../../../../src/cli/main.ts";
import { defaultClusterConfig } from "../../../../src/config/mod.ts";
import { DenoFileSystem } from "../../../../src/platform/deno/fs/deno_file_system.ts";
import { DenoPlatform } from "../../../../src/platform/deno/deno_platform.ts";
import { openDirectory } from "../../../../src/node/lifecycle/bootstrap.ts";
import { Store } from "../../../../src/kv/mod.ts";
import { DataDirectoryError } from "../../../../src/storage/errors.ts";
import { permitted, run, runWith, SILENT_IO } from "../../capture.ts";
import { contentOf, copyInPlace, directoryTest, flip, normalize } from "../../node_directory.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/recovery_commands.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed } = await permitted("read", "write");

directoryTest("drafty adopt has nothing to do where a node has written its files itself", async (path) => {
  const before = contentOf(path);
  const { exitCode, out } = await run("adopt", path);
  assertEquals(exitCode, 0, out);
  golden("adopt-unnecessary", normalize(out, path));
  assertEquals(contentOf(path), before);
});

directoryTest("drafty adopt shows what a copy has, and trusts it when it is told to", async (path) => {
  copyInPlace(path);
  const before = contentOf(path);
  const questions: string[] = [];
  const answering = (answer: string | undefined) => ({
    ask(question: string) {
      questions.push(question);
      return answer;
    },
  });
  for (const answer of ["no", "", undefined]) {
    const refused = await runWith(answering(answer), "adopt", path);
    assertEquals(refused.exitCode, 1);
    golden("adopt-declined", normalize(refused.err, path));
    assertEquals(contentOf(path), before);
  }
  const { exitCode, out } = await runWith(answering("yes"), "adopt", path);
  assertEquals(exitCode, 0, out);
  golden("adopt-prompt", [...new Set(questions)]);
  golden("adopt", normalize(out, path));
  golden("adopt-unnecessary", normalize((await run("adopt", path)).out, path));
  golden("check-adopted", normalize((await run("check", path)).out, path));
});

directoryTest(
  "check and adopt take a directory without its lock file for a copy, as a start does",
  async (path) => {
    Deno.removeSync(`${path}/lock`);
    golden("check-without-lock", normalize((await run("check", path)).out, path));
    golden("adopt-without-lock", normalize((await run("adopt", path, "--yes")).out, path));
    golden("adopt-unnecessary", normalize((await run("adopt", path)).out, path));
  },
);

directoryTest("drafty adopt refuses a directory in which something is missing", async (path) => {
  copyInPlace(path);
  flip(`${path}/log-0000000000000001.pack`, 700);
  const { exitCode, err } = await run("adopt", path, "--yes");
  assertEquals(exitCode, 5, err);
  golden("adopt-corrupt", normalize(err, path));
});

directoryTest("drafty adopt refuses a directory that lacks its last segment", async (path) => {
  const last = new DenoFileSystem().list(path).at(-1);
  Deno.removeSync(`${path}/${last}`);
  const before = contentOf(path);
  const { exitCode, err } = await run("adopt", path, "--yes");
  assertEquals(exitCode, 5, err);
  golden("adopt-missing-segment", normalize(err, path));
  assertEquals(contentOf(path), before);
});

directoryTest("drafty recover wants the node to be stopped, without a majority too", async (path) => {
  const lock = new DenoFileSystem().lock(path);
  const { exitCode, err } = await run("recover", path);
  lock.close();
  assertEquals(exitCode, 4);
  golden("recover-in-use", normalize(err, path).replace(` ${Deno.pid}`, " PID"));
});

directoryTest("drafty recover says what is lost, and wants the name of the cluster", async (path) => {
  const before = contentOf(path);
  const refused = await runWith({ ask: () => "yes" }, "recover", path);
  assertEquals(refused.exitCode, 1);
  golden("recover-declined", normalize(refused.out, path));
  assertEquals(contentOf(path), before);

  const { exitCode, out, err } = await runWith({ ask: () => "shop" }, "recover", path);
  assertEquals([exitCode, err], [0, ""]);
  golden("recover", normalize(out, path));
  assertEquals(contentOf(backupPath(out, path)), before);
  golden("check-recovered", normalize((await run("check", path)).out, path));
  const log = (await run("log", path)).out;
  assertStringIncludes(log, "4294967327");
});

directoryTest("drafty recover keeps what is before the damage", async (path) => {
  const segments = [...contentOf(path).keys()].filter((name) => name.startsWith("log-")).sort();
  flip(`${path}/${segments[2]}`, 700);
  const { exitCode, out } = await run("recover", path, "--yes");
  assertEquals(exitCode, 0, out);
  golden("recover-corrupt", normalize(out, path));
});

directoryTest("drafty recover finishes what was stopped between its last two steps", async (path) => {
  await run("recover", path, "--yes");
  Deno.renameSync(path, `${path}.recovered`);
  const config = { ...defaultClusterConfig(), clusterId: "shop" };
  const start = () =>
    openDirectory({ config, node: 3, dataDirectory: path }, new DenoPlatform(), new Store());
  assertEquals(assertThrows(start, DataDirectoryError).code, "unfinishedRecovery");
  const { exitCode, out } = await run("recover", path);
  assertEquals(exitCode, 0, out);
  golden("check-recovered", normalize((await run("check", path)).out, path));
});

directoryTest("what drafty recover was stopped in the middle of is never put into use", async (path) => {
  const before = contentOf(path);
  Deno.mkdirSync(`${path}.recovering`, { mode: 0o700 });
  Deno.writeTextFileSync(`${path}.recovering/lock`, "");
  Deno.renameSync(path, `${path}-elsewhere`);
  assertEquals((await run("recover", path, "--yes")).exitCode, 4);
  Deno.renameSync(`${path}-elsewhere`, path);
  assertEquals(contentOf(path), before);
  // Twice within a second, too.
  for (let i = 0; i < 2; i++) {
    const { exitCode, err } = await run("recover", path, "--yes");
    assertEquals(exitCode, 0, err);
  }
  const beside = [...Deno.readDirSync(path.replace(/\/[^/]+$/, ""))].map(({ name }) => name);
  assertEquals(beside.filter((name) => /recover(ing|ed)$/.test(name)), []);
});

directoryTest("drafty recover removes no directory that only has the name of its own", async (path) => {
  const before = contentOf(path);
  for (const theirs of [`${path}.recovering`, `${path}.recovered`]) {
    // All segments, then the first one alone, then no file of a node at all.
    for (const isKept of [/./, /0001\.pack$/, /^$/]) {
      Deno.mkdirSync(theirs, { mode: 0o700 });
      for (const name of before.keys()) {
        if (isKept.test(name)) Deno.copyFileSync(`${path}/${name}`, `${theirs}/${name}`);
      }
      if (isKept.test("")) Deno.writeTextFileSync(`${theirs}/letter`, "dear");
      const kept = contentOf(theirs);
      const { exitCode, err } = await run("recover", path, "--yes");
      assertEquals(exitCode, 4, err);
      golden("recover-name-conflict", normalize(err.replaceAll(theirs, "OTHER"), path));
      assertEquals([contentOf(theirs), contentOf(path)], [kept, before]);
      Deno.removeSync(theirs, { recursive: true });
    }
  }
});

directoryTest("drafty recover removes a new directory that it had not put in place", async (path) => {
  const { out } = await run("recover", path, "--yes");
  Deno.renameSync(path, `${path}.recovered`);
  Deno.renameSync(backupPath(out, path), path);
  const { exitCode, err } = await run("recover", path, "--yes");
  assertEquals(exitCode, 0, err);
});

directoryTest("drafty recover does not write through a link in the place of the lock file", async (path) => {
  Deno.writeTextFileSync(`${path}-letter`, "dear");
  Deno.removeSync(`${path}/lock`);
  Deno.symlinkSync(`${path}-letter`, `${path}/lock`);
  const { exitCode, err } = await run("recover", path, "--yes");
  assertEquals(Deno.readTextFileSync(`${path}-letter`), "dear");
  assertEquals(exitCode, 4, err);
  golden("recover-symlink", normalize(err, path));
});

directoryTest("drafty recover says that it cannot rename a mount point, and leaves nothing", async (path) => {
  const before = contentOf(path);
  const { renameSync } = Deno;
  Deno.renameSync = (from, to) => {
    if (from !== path) return renameSync(from, to);
    throw Object.assign(new Deno.errors.Busy("Device or resource busy (os error 16)"), { code: "EBUSY" });
  };
  const { exitCode, err } = await run("recover", path, "--yes").finally(() => Deno.renameSync = renameSync);
  assertEquals(exitCode, 4, err);
  golden("recover-mount-point", normalize(err, path));
  assertEquals(contentOf(path), before);
  assertEquals(new DenoFileSystem().kindOf(`${path}.recovered`), "nothing");
});

directoryTest("a directory may be named by a dot", async (path) => {
  const { exitCode, err } = await run("recover", `${path}/.`, "--yes");
  assertEquals(exitCode, 0, err);
  assertEquals((await run("check", `${path}/.`)).exitCode, 0);
});

directoryTest("docs/operations.md shows adopt and recover as they are", async (path) => {
  copyInPlace(path);
  const text = Deno.readTextFileSync(new URL("../../../../docs/operations.md", import.meta.url));
  const transcripts = [...text.matchAll(/```console\n\$ drafty (adopt|recover) data\/1\n([\s\S]*?)```/g)];
  assertEquals(transcripts.map(([, command]) => command), ["adopt", "recover"]);
  for (const [, command = "", transcript = ""] of transcripts) {
    let shown = "";
    const io = {
      out: (data: string | Uint8Array) => void (shown += data),
      err: (line: string) => void (shown += line),
      ask(question: string) {
        const answer = command === "adopt" ? "yes" : "shop";
        shown += `${question}${answer}\n`;
        return answer;
      },
    };
    assertEquals(await main([command, path], { ...SILENT_IO, ...io }), 0);
    assertEquals(shapeOf(shown.replaceAll(path, "data/1")), shapeOf(transcript));
  }
});

/** Finds the timestamped path to which `recover` moved the old directory. */
function backupPath(out: string, path: string): string {
  return new RegExp(`${RegExp.escape(path)}\\S+Z`).exec(out)?.[0] ?? "";
}

/** Without what differs from one directory to the next. */
function shapeOf(text: string): string {
  return text.replace(/ \(uid [0-9a-f]{32}\)/g, "")
    .replace(/none of them known/, "up to 0 known")
    .replace(/\d\d\d\d-?\d\d-?\d\dT[\d:.]+Z/g, "TIME")
    .replace(/[\d.]+ (ms|s|min|h|days) ago/g, "N ago")
    .replace(/[\d.]+ (k?B)/g, "N B")
    .replace(/\d+/g, "N")
    .replace(/ {2}copied or put back: .*\n/, "");
}

Deno.test({
  name: "adopt and recover name what is no data directory",
  ignore: !isAllowed,
  async fn() {
    for (const command of ["adopt", "recover"]) {
      assertEquals((await run(command)).exitCode, 2);
      const { exitCode, err } = await run(command, "/nowhere/1", "--yes");
      assertEquals(exitCode, 4, err);
      golden(`${command}-missing`, err);
    }
  },
});
