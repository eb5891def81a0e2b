/** Builds the executable and runs the README's commands verbatim. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { VERSION } from "../../src/version.ts";
import { build } from "../../tools/build.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { processProblem, testOnProcesses } from "../chaos/registration.ts";

const ROOT = new URL("../../", import.meta.url);
const SHUTDOWN_TIMEOUT_MS = 30_000;

/** Returns the commands in the first shell block under a README heading, without comments. */
function readCommands(heading: string): string[] {
  const text = Deno.readTextFileSync(new URL("README.md", ROOT));
  const section = text.split(/^## /m).find((part) => part.startsWith(heading)) ?? "";
  const block = /```sh\n([\s\S]*?)```/.exec(section)?.[1] ?? "";
  return block.split("\n").map((line) => line.replace(/#.*$/, "").trim()).filter((line) => line !== "");
}

/** Runs `body` in a temporary directory with a fresh build and a configuration on free ports. */
async function withBuild(body: (folder: string) => Promise<void>): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "drafty-readme-" });
  try {
    await build(`${folder}/drafty`);
    const ports = freePorts("127.0.0.1", 9);
    const nodes = [1, 2, 3].map((id) =>
      `[[nodes]]\nid = ${id}\nhost = "127.0.0.1"\npeer_port = ${ports[id - 1]}\n` +
      `client_port = ${ports[id + 2]}\nhttp_port = ${ports[id + 5]}\n`
    );
    await Deno.writeTextFile(`${folder}/cluster.toml`, nodes.join("\n"));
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

/** Runs the README's Deno KV example against node 1 and returns its output. */
async function runOpenKvExample(folder: string): Promise<string> {
  const text = Deno.readTextFileSync(new URL("README.md", ROOT));
  const line = text.split("```").find((part) => part.includes("Deno.openKv("))?.replace(/^sh/, "") ?? "";
  const [, port = ""] = /http_port = (\d+)/.exec(Deno.readTextFileSync(`${folder}/cluster.toml`)) ?? [];
  const script = line.replace("npx --yes deno@2.9.6", Deno.execPath()).replace("9101", port);
  const { stdout, stderr } = await new Deno.Command("sh", {
    args: ["-c", script],
    cwd: folder,
    env: { NO_COLOR: "1" },
  }).output();
  const decoder = new TextDecoder();
  return decoder.decode(stdout) + decoder.decode(stderr);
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

      const lines = readCommands("Quick start");
      const [buildLine, ...rest] = lines;
      assertEquals(buildLine, "npx --yes deno@2.9.6 task build");
      const nodeLines = rest.filter((line) => line.includes("--node"));
      const clientLines = rest.filter((line) => !line.includes("--node"));
      assertEquals([nodeLines.length, clientLines.length], [3, 2]);

      const demo = await run("./drafty demo", folder);
      assertEquals(demo.code, 0, demo.out);
      const suggested = demo.out.split("\n").map((line) => line.trim()).filter((line) =>
        line.startsWith("./")
      );
      assertEquals(suggested, [
        ...nodeLines.map((line) => line.replace("--node", "serve --node")),
        "./drafty status",
        "./drafty help",
      ]);
      assertEquals((await run("./drafty help", folder)).code, 0);

      const nodes = nodeLines.map((line) => {
        const [program = "", ...args] = line.split(/\s+/);
        return new Deno.Command(program, { args, cwd: folder, stdout: "null", stderr: "null" }).spawn();
      });
      try {
        await run("./drafty client status --wait healthy --timeout 1m", folder);
        const first = await run(clientLines[0] ?? "", folder);
        assertEquals(first.code, 0);
        assertMatch(first.out, /^put [a-z]{3}=\d{1,3}\n$/);
        const [, key = "", value = ""] = /^put (\w+)=(\d+)/.exec(first.out) ?? [];
        assertEquals(await run(`./drafty client get ${key}`, folder), { code: 0, out: `${value}\n` });
        const status = await run(clientLines[1] ?? "", folder);
        assertEquals(status.code, 0);
        assertMatch(status.out, /leader/);
        assertEquals(await runOpenKvExample(folder), '{ name: "green" }\n');
      } finally {
        for (const node of nodes) node.kill("SIGTERM");
        const timer = setTimeout(() => nodes.forEach((node) => node.kill("SIGKILL")), SHUTDOWN_TIMEOUT_MS);
        const codes = await Promise.all(nodes.map(async (node) => (await node.status).code));
        clearTimeout(timer);
        assertEquals(codes, [0, 0, 0]);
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
