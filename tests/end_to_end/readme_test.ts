/** Builds the executable and runs the README's commands on free ports. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { VERSION } from "../../src/version.ts";
import { build } from "../../tools/build.ts";
import { readLines } from "../../src/cli/terminal/lines.ts";
import { processProblem, testOnProcesses } from "../chaos/registration.ts";
import { withoutWaitNotices } from "../cli/capture.ts";

const ROOT = new URL("../../", import.meta.url);
const SHUTDOWN_TIMEOUT_MS = 30_000;

/** Returns the commands in the first shell block under a README heading, without comments. */
function readCommands(heading: string): string[] {
  const text = Deno.readTextFileSync(new URL("README.md", ROOT));
  const section = text.split(/^## /m).find((part) => part.startsWith(heading)) ?? "";
  const block = /```sh\n([\s\S]*?)```/.exec(section)?.[1] ?? "";
  return block.split("\n").map((line) => line.replace(/#.*$/, "").trim()).filter((line) => line !== "");
}

/** Runs `body` in a temporary directory with a fresh build. */
async function withBuild(body: (folder: string) => Promise<void>): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "drafty-readme-" });
  try {
    await build(`${folder}/drafty`);
    await body(folder);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

async function run(line: string, folder: string): Promise<{ code: number; out: string }> {
  const [program = "", ...args] = line.split(/\s+/);
  const { code, stdout } = await new Deno.Command(program, { args, cwd: folder }).output();
  return { code, out: new TextDecoder().decode(stdout) };
}

async function readFirstLine(stream: ReadableStream<Uint8Array>): Promise<string> {
  for await (const line of readLines(stream)) return line;
  throw new Error("the process exited without output");
}

/** Runs the README's Deno KV example against node 1 and returns its output. */
async function runOpenKvExample(folder: string, url: string): Promise<string> {
  const text = Deno.readTextFileSync(new URL("README.md", ROOT));
  const line = text.split("```").find((part) => part.includes("Deno.openKv("))?.replace(/^sh/, "") ?? "";
  const script = line.replace("npx --yes deno@2.9.6", Deno.execPath()).replace("http://127.0.0.1:9101", url);
  const { stdout, stderr } = await new Deno.Command("sh", {
    args: ["-c", script],
    cwd: folder,
    env: { NO_COLOR: "1" },
  }).output();
  const decoder = new TextDecoder();
  return withoutWaitNotices(decoder.decode(stdout) + decoder.decode(stderr));
}

async function runClientExample(server: string): Promise<void> {
  const script = /```js\n(.*?)```/s.exec(Deno.readTextFileSync(new URL("README.md", ROOT)))![1]!
    .replace("@drafty/drafty/client", new URL("src/client/public.ts", ROOT).href)
    .replace("127.0.0.1:9001", server);
  const { success, stderr } = await new Deno.Command(Deno.execPath(), { args: ["eval", script] }).output();
  assert(success, new TextDecoder().decode(stderr));
}

/** Launcher failures must not use Deno's exit code 1, which drafty uses for "key not found". */
async function assertLauncherFailures(folder: string): Promise<void> {
  const inDeletedDirectory = `mkdir gone && cd gone && rmdir ../gone && ../drafty client get k`;
  const withoutDeno = `sed "2s|D='[^']*'|D=/nowhere/deno|" drafty > moved; PATH=/usr/bin:/bin sh moved help`;
  for (const script of [inDeletedDirectory, withoutDeno]) {
    const { code, stderr } = await new Deno.Command("sh", { args: ["-c", script], cwd: folder }).output();
    const message = new TextDecoder().decode(stderr);
    assertEquals(code, 70, message);
    assertMatch(message, /^drafty: .*(has been deleted|needs Deno 2)/m);
  }
}

testOnProcesses(
  "the built executable prints its version and runs the README's quick start",
  async () => {
    await withBuild(async (folder) => {
      assertEquals(await run("./drafty --version", folder), { code: 0, out: `drafty ${VERSION}\n` });

      await assertLauncherFailures(folder);
      // Loading a node: module takes longer than most commands, so none may be imported statically.
      const program = await Deno.readTextFile(`${folder}/drafty`);
      assertEquals(program.match(/^import .*"node:.*$/gm), null);

      const [buildLine, devLine = "", putLine, statusLine, ...rest] = readCommands("Quick start");
      assertEquals([buildLine, rest], ["npx --yes deno@2.9.6 task build", []]);

      const demo = await run("./drafty demo", folder);
      assertEquals(demo.code, 0, demo.out);
      const suggested = demo.out.split("\n").map((line) => line.trim()).filter((line) =>
        line.startsWith("./")
      );
      assertEquals(suggested, [
        ...[1, 2, 3].map((node) => `./drafty serve --node ${node}`),
        "./drafty status",
        "./drafty help",
      ]);
      assertEquals((await run("./drafty help", folder)).code, 0);

      const [command = "", ...args] = `${devLine} --port 0 --json`.split(" ");
      const dev = new Deno.Command(command, { args, cwd: folder, stdout: "piped" }).spawn();
      try {
        const ready = await readFirstLine(dev.stdout);
        const { servers, kv_url: url } = JSON.parse(ready);
        assertEquals(await run(`${putLine} --server ${servers}`, folder), { code: 0, out: "OK\n" });
        const status = await run(`${statusLine} --server ${servers}`, folder);
        assertEquals(status.code, 0);
        assertMatch(status.out, /leader/);
        await runClientExample(servers[0]);
        assertEquals(await run(`./drafty get release --server ${servers}`, folder), { code: 0, out: "v2\n" });
        assertEquals(await runOpenKvExample(folder, url), '{ name: "green" }\n');
      } finally {
        dev.kill("SIGTERM");
        const timer = setTimeout(() => dev.kill("SIGKILL"), SHUTDOWN_TIMEOUT_MS);
        const { code } = await dev.status;
        clearTimeout(timer);
        assertEquals(code, 0);
      }
    });
  },
);

Deno.test({
  name: "the README's two commands are tasks in deno.json",
  ignore: processProblem !== undefined,
  fn() {
    const { tasks } = JSON.parse(Deno.readTextFileSync(new URL("deno.json", ROOT))) as {
      tasks: Record<string, unknown>;
    };
    const commands = readCommands("Run the demo and the tests");
    assertEquals(commands.length, 2);
    for (const line of commands) {
      const task = /^npx --yes deno@2\.9\.6 task (\w+)$/.exec(line)?.[1];
      assert(task !== undefined && task in tasks, `"${line}" is not a task`);
    }
  },
});
