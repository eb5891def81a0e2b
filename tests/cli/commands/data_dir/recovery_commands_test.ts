/** `drafty adopt` and `drafty recover` as a person sees them: what they show, what they ask, what a wrong answer does. */
import { assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { main } from "../../../../src/cli/main.ts";
import { defaultClusterConfig } from "../../../../src/config/mod.ts";
import { DenoFileSystem } from "../../../../src/platform/deno/fs/deno_file_system.ts";
import { DenoPlatform } from "../../../../src/platform/deno/deno_platform.ts";
import { openDirectory } from "../../../../src/node/lifecycle/bootstrap.ts";
import { Store } from "../../../../src/kv/mod.ts";
import { DataDirectoryError } from "../../../../src/storage/errors.ts";
import { permitted, run, runWith, SILENT_IO } from "../../capture.ts";
import { contentOf, copyInPlace, directoryTest, flip } from "../../node_directory.ts";

const { isAllowed } = await permitted("read", "write");

directoryTest("drafty adopt has nothing to do where a node has written its files itself", async (path) => {
  const before = contentOf(path);
  const { exitCode, out } = await run("adopt", path);
  assertEquals(exitCode, 0, out);
  assertStringIncludes(out, "nothing to adopt");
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
    assertEquals(refused.err, `drafty: ${path} is not adopted, and nothing was changed\n`);
    assertEquals(contentOf(path), before);
  }
  const { exitCode, out } = await runWith(answering("yes"), "adopt", path);
  assertEquals(exitCode, 0, out);
  assertEquals(new Set(questions), new Set(['adopt it? Type "yes": ']));
  const shown = out.replace(/(written last) .*/, "$1 …").split("\n").map((line) => line.trimEnd());
  assertEquals(shown, [
    `${path}: node 3 of cluster "shop"`,
    "  30 pairs, 404 B",
    "  entries up to 31 of term 2, none of them known to be committed",
    "  written last …",
    "  copied or put back: its lock file is not the one it was made with",
    "If node 3 has run anywhere since these files were copied,",
    "what it has acknowledged there may be lost.",
    "Started as it is, it asks the other nodes, and waits until they have answered.",
    `${path} is adopted: start node 3`,
    "",
  ]);
  assertStringIncludes((await run("adopt", path)).out, "nothing to adopt");
  assertStringIncludes((await run("check", path)).out, "every byte is what was written");
});

directoryTest(
  "check and adopt take a directory without its lock file for a copy, as a start does",
  async (path) => {
    Deno.removeSync(`${path}/lock`);
    assertStringIncludes((await run("check", path)).out, "copied or put back: its lock file is not the one");
    assertStringIncludes((await run("adopt", path, "--yes")).out, `${path} is adopted`);
    assertStringIncludes((await run("adopt", path)).out, "nothing to adopt");
  },
);

directoryTest("drafty adopt refuses a directory in which something is missing", async (path) => {
  copyInPlace(path);
  flip(`${path}/log-0000000000000001.pack`, 700);
  const { exitCode, err } = await run("adopt", path, "--yes");
  assertEquals(exitCode, 5, err);
  assertMatch(err, /does not hold all that its node promised: start the node/);
});

directoryTest("drafty adopt refuses a directory that lacks its last segment", async (path) => {
  const last = new DenoFileSystem().list(path).at(-1);
  Deno.removeSync(`${path}/${last}`);
  const before = contentOf(path);
  const { exitCode, err } = await run("adopt", path, "--yes");
  assertEquals(exitCode, 5, err);
  assertStringIncludes(err, `lacks its last segment, ${last}`);
  assertEquals(contentOf(path), before);
});

directoryTest("drafty recover wants the node to be stopped, without a majority too", async (path) => {
  const lock = new DenoFileSystem().lock(path);
  const { exitCode, err } = await run("recover", path);
  lock.close();
  assertEquals(exitCode, 4);
  assertStringIncludes(err, `is in use (by process ${Deno.pid}): stop the node first`);
});

directoryTest("drafty recover says what is lost, and wants the name of the cluster", async (path) => {
  const before = contentOf(path);
  const refused = await runWith({ ask: () => "yes" }, "recover", path);
  assertEquals(refused.exitCode, 1);
  assertStringIncludes(refused.out, "What only the other nodes have is lost with this");
  assertStringIncludes(refused.out, "start them instead: then nothing is lost");
  assertEquals(contentOf(path), before);

  const { exitCode, out, err } = await runWith({ ask: () => "shop" }, "recover", path);
  assertEquals([exitCode, err], [0, ""]);
  assertMatch(out, /node 3 is cluster "shop" now \(uid [0-9a-f]{32}\), and goes on after entry 4294967327\n/);
  const kept = /the old directory is kept as (.*)\n/.exec(out)?.[1] ?? "";
  assertEquals(contentOf(kept), before);
  assertStringIncludes((await run("check", path)).out, "every byte is what was written");
  const log = (await run("log", path)).out;
  assertStringIncludes(log, "entries up to 4294967327");
});

directoryTest("drafty recover keeps what is before the damage", async (path) => {
  const segments = [...contentOf(path).keys()].filter((name) => name.startsWith("log-")).sort();
  flip(`${path}/${segments[2]}`, 700);
  const { exitCode, out } = await run("recover", path, "--yes");
  assertEquals(exitCode, 0, out);
  assertMatch(out, / {2}damaged: .*corrupt at byte \d+ \(entry \d+\)/);
  assertMatch(out, / {2}\d+ pairs/);
});

directoryTest("drafty recover finishes what was stopped between its last two steps", async (path) => {
  await run("recover", path, "--yes");
  Deno.renameSync(path, `${path}.recovered`);
  const config = { ...defaultClusterConfig(), clusterId: "shop" };
  const start = () =>
    openDirectory({ config, node: 3, dataDirectory: path }, new DenoPlatform(), new Store());
  assertThrows(start, DataDirectoryError, "stopped before the last step; finish that");
  const { exitCode, out } = await run("recover", path);
  assertEquals(exitCode, 0, out);
  assertStringIncludes((await run("check", path)).out, "every byte is what was written");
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
      assertStringIncludes(err, `${theirs} is not what an earlier recovery has left`);
      assertEquals([contentOf(theirs), contentOf(path)], [kept, before]);
      Deno.removeSync(theirs, { recursive: true });
    }
  }
});

directoryTest("drafty recover removes a new directory that it had not put in place", async (path) => {
  const { out } = await run("recover", path, "--yes");
  Deno.renameSync(path, `${path}.recovered`);
  Deno.renameSync(/the old directory is kept as (.*)\n/.exec(out)?.[1] ?? "", path);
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
  assertMatch(err, /lock is not a file but a symbolic link or a special file: move it away\n$/);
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
  assertStringIncludes(err, "if it is a mount point, copy it elsewhere and recover the copy");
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
      assertMatch(err, /^drafty: data directory \/nowhere\/1 is not there: /);
    }
  },
});
