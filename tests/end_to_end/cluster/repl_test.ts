/**
 * Runs the REPL (`drafty client` without a command) as a child process across a failover.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { PERMISSIONS } from "../../../tools/permissions.ts";
import { type NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import { PROGRAM_PATH, shellLine } from "../../support/processes/program.ts";
import { processProblem, testOnProcesses } from "../../support/registration.ts";
import { eventually } from "../../support/waiting.ts";
import { readAll } from "../../support/client/raw_reads.ts";

const LINES = 200;
const TIMEOUT_MS = 30_000;

/** A REPL process. `terminal` is an optional wrapper command that provides a pseudo-terminal. */
class ReplProcess implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #stdin: WritableStreamDefaultWriter<Uint8Array>;
  readonly #reading: Promise<unknown>;
  out = "";
  err = "";

  constructor(cluster: NodeCluster, terminal: readonly string[] = []) {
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
    this.#stdin = this.#child.stdin.getWriter();
    const { stdout, stderr } = this.#child;
    this.#reading = Promise.all([
      read(stdout, (text) => this.out += text),
      read(stderr, (text) => this.err += text),
    ]);
  }

  async type(text: string): Promise<void> {
    await this.#stdin.write(new TextEncoder().encode(text));
  }

  async until(pattern: RegExp): Promise<void> {
    await eventually(
      `the REPL to print ${pattern}`,
      TIMEOUT_MS,
      () => Promise.resolve(pattern.test(this.out)),
    );
  }

  async waitForExit(): Promise<number> {
    await this.#stdin.close().catch(() => {});
    const { code } = await this.#child.status;
    await this.#reading;
    return code;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      this.#child.kill("SIGKILL");
    } catch {
      // Already exited.
    }
    await this.waitForExit();
  }
}

async function read(stream: ReadableStream<Uint8Array>, onText: (text: string) => void): Promise<void> {
  const decoder = new TextDecoder();
  for await (const bytes of stream) onText(decoder.decode(bytes, { stream: true }));
}

testOnProcesses(
  `the REPL executes all ${LINES} lines from stdin across a failover`,
  async () => {
    await withCluster({}, async (cluster) => {
      const leader = cluster.node(await cluster.waitForLeader());
      await using repl = new ReplProcess(cluster);
      const lines = Array.from({ length: LINES }, (_, at) => `set key${at} value number ${at}\n`);
      await repl.type(lines.slice(0, LINES / 2).join(""));
      await repl.until(/OK/);
      await leader.kill();
      await repl.type(lines.slice(LINES / 2).join(""));
      assertEquals([await repl.waitForExit(), repl.out], [0, "OK\n".repeat(LINES)], repl.err);
      using client = cluster.client();
      const values = (await readAll(client)).map(({ value }) => new TextDecoder().decode(value));
      assertEquals(values.sort(), Array.from({ length: LINES }, (_, at) => `value number ${at}`).sort());
      await leader.start();
    });
  },
);

/** Runs the appended command in a pseudo-terminal, without saving a transcript. */
const SCRIPT = ["script", "--quiet", "--return", "/dev/null", "--command"];

async function terminalProblem(): Promise<string | undefined> {
  try {
    const { success } = await new Deno.Command("script", {
      args: [...SCRIPT.slice(1), "true"],
      stdin: "null",
    })
      .output();
    return success ? undefined : "script (util-linux) cannot allocate a pseudo-terminal";
  } catch {
    return "script (util-linux) not found";
  }
}

testOnProcesses(
  "an interactive REPL survives a failover, reports the new leader and saves its history",
  async () => {
    await withCluster({}, async (cluster) => {
      await using repl = new ReplProcess(cluster, SCRIPT);
      await repl.until(/1, 2\b.*3.*lead/);
      await repl.type("set motto slow is smooth\r");
      await repl.until(/OK\r\n/);
      const leader = cluster.node(await cluster.waitForLeader());
      await leader.kill();
      await repl.until(/OK\r\n[^]*leader.*node \d.*\r\n/);
      await repl.type("get motto\r");
      await repl.until(/\nslow is smooth\r\n/);
      await repl.type(" put password secret\r\x04");
      assertEquals(await repl.waitForExit(), 0);
      const path = `${cluster.directory}/state/drafty/history`;
      assertEquals(Deno.readTextFileSync(path), "set motto slow is smooth\nget motto\n");
      assertEquals((Deno.statSync(path).mode ?? 0) & 0o777, 0o600);
      await leader.start();
    });
  },
  processProblem ?? await terminalProblem(),
);
