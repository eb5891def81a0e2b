/**
 * `drafty client` without a command, as a process of its own, while the leader dies.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { PERMISSIONS } from "../../tools/permissions.ts";
import { type TestCluster, withCluster } from "../chaos/cluster.ts";
import { PROGRAM_PATH, shellLine } from "../chaos/program.ts";
import { processProblem, testOnProcesses } from "../chaos/registration.ts";
import { eventually } from "../chaos/waiting.ts";
import { readAll } from "../client/raw_reads.ts";

const LINES = 200;
const LIMIT_MS = 30_000;

/** The prompt as a process; with `terminal`, on a terminal of its own. */
class Prompt implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #typing: WritableStreamDefaultWriter<Uint8Array>;
  readonly #reading: Promise<unknown>;
  out = "";
  err = "";

  constructor(cluster: TestCluster, terminal: readonly string[] = []) {
    const config = cluster.writeConfig("prompt.toml", cluster.config.nodes);
    const drafty = [Deno.execPath(), "run", "--quiet", "--no-prompt", ...PERMISSIONS, PROGRAM_PATH];
    const command = [...drafty, "client", "--config", config, "--timeout", "30s"];
    const [program = "", ...args] = terminal.length === 0 ? command : [...terminal, shellLine(command)];
    this.#child = new Deno.Command(program, {
      args,
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
      env: { XDG_STATE_HOME: `${cluster.directory}/state`, TERM: "xterm", NO_COLOR: "1" },
    }).spawn();
    this.#typing = this.#child.stdin.getWriter();
    const { stdout, stderr } = this.#child;
    this.#reading = Promise.all([
      read(stdout, (text) => this.out += text),
      read(stderr, (text) => this.err += text),
    ]);
  }

  async type(text: string): Promise<void> {
    await this.#typing.write(new TextEncoder().encode(text));
  }

  async until(pattern: RegExp): Promise<void> {
    await eventually(
      `the prompt to show ${pattern}`,
      LIMIT_MS,
      () => Promise.resolve(pattern.test(this.out)),
    );
  }

  async ended(): Promise<number> {
    await this.#typing.close().catch(() => {});
    const { code } = await this.#child.status;
    await this.#reading;
    return code;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      this.#child.kill("SIGKILL");
    } catch {
      // It has ended.
    }
    await this.ended();
  }
}

async function read(stream: ReadableStream<Uint8Array>, take: (text: string) => void): Promise<void> {
  const decoder = new TextDecoder();
  for await (const bytes of stream) take(decoder.decode(bytes, { stream: true }));
}

testOnProcesses(
  `${LINES} lines on standard input are all done, though the leader dies on the way`,
  async () => {
    await withCluster({}, async (cluster) => {
      const leader = cluster.node(await cluster.waitForLeader());
      await using prompt = new Prompt(cluster);
      const lines = Array.from({ length: LINES }, (_, at) => `set key${at} value number ${at}\n`);
      await prompt.type(lines.slice(0, LINES / 2).join(""));
      await prompt.until(/OK/);
      await leader.kill();
      await prompt.type(lines.slice(LINES / 2).join(""));
      assertEquals([await prompt.ended(), prompt.out], [0, "OK\n".repeat(LINES)], prompt.err);
      using client = cluster.client();
      const values = (await readAll(client)).map(({ value }) => new TextDecoder().decode(value));
      assertEquals(values.sort(), Array.from({ length: LINES }, (_, at) => `value number ${at}`).sort());
      await leader.start();
    });
  },
);

/** It gives a program a terminal; the command follows, and nothing of what is shown goes into a file. */
const SCRIPT = ["script", "--quiet", "--return", "/dev/null", "--command"];

async function terminalProblem(): Promise<string | undefined> {
  try {
    const { success } = await new Deno.Command("script", {
      args: [...SCRIPT.slice(1), "true"],
      stdin: "null",
    })
      .output();
    return success ? undefined : "script (util-linux) gives no terminal here";
  } catch {
    return "needs script, of util-linux";
  }
}

testOnProcesses(
  "a prompt on a terminal outlives the leader, says who leads then, and remembers what was typed",
  async () => {
    await withCluster({}, async (cluster) => {
      await cluster.waitForEqualApplied();
      await using prompt = new Prompt(cluster, SCRIPT);
      await prompt.until(/1, 2\b.*3.*lead/);
      await prompt.type("set motto slow is smooth\r");
      await prompt.until(/OK\r\n/);
      const leader = cluster.node(await cluster.waitForLeader());
      await leader.kill();
      await prompt.until(/OK\r\n[^]*node \d.*lead.*\r\n/);
      await prompt.type("get motto\r");
      await prompt.until(/\nslow is smooth\r\n/);
      await prompt.type(" put password secret\r\x04");
      assertEquals(await prompt.ended(), 0);
      const path = `${cluster.directory}/state/drafty/history`;
      assertEquals(Deno.readTextFileSync(path), "set motto slow is smooth\nget motto\n");
      assertEquals((Deno.statSync(path).mode ?? 0) & 0o777, 0o600);
      await leader.start();
    });
  },
  processProblem ?? await terminalProblem(),
);
