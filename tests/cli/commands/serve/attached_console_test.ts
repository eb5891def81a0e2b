/** A node with its console on its own terminal, which `script` (util-linux) provides. */
import { assertEquals, assertMatch } from "@std/assert";
import { TlsFiles } from "../../../../bench/tls_files.ts";
import { FEATURE_LEVELS } from "../../../../packraft/mod.ts";
import { clusterToml } from "../../../../src/cli/commands/demo/local_cluster.ts";
import { killAll, processTree } from "../../../../src/cli/commands/lock/process_tree.ts";
import { RpcClient } from "../../../../src/client/mod.ts";
import { freePorts } from "../../../../src/platform/deno/net/free_ports.ts";
import { programCommand, shellLine } from "../../../chaos/program.ts";
import { permitted } from "../../capture.ts";

const { isAllowed, named } = await permitted("net", "read", "write", "run");
/** The log of a new node. A feature level takes an entry. */
const FIRST_ENTRIES = FEATURE_LEVELS.length === 0 ? /\b2 entries\D+2\b/ : /\b3 entries\D+3\b/;
const PID = /\b(?:process|pid) (\d+)/i;
const PATIENCE_MS = 20_000;
const hasScript = isAllowed && await isThere("script");
const sentence = named(hasScript || !isAllowed ? "" : " (ignored: needs script, of util-linux)");

async function isThere(program: string): Promise<boolean> {
  try {
    return (await new Deno.Command(program, { args: ["--version"], stdout: "null" }).output()).success;
  } catch {
    return false;
  }
}

/** A terminal on which a node of a cluster of one was started with its console. */
class NodeTerminal implements AsyncDisposable {
  readonly #folder = Deno.makeTempDirSync({ prefix: "drafty-attached-" });
  readonly #terminal: Deno.ChildProcess;
  readonly #keys: WritableStreamDefaultWriter<Uint8Array>;
  readonly #reading: Promise<void>;
  readonly client: RpcClient;
  shown = "";

  /** What the terminal's shell does, with the node's command in the place of NODE. */
  constructor(shell?: string, moreConfig = "") {
    const ports = freePorts("127.0.0.1", 2);
    const config = `${this.#folder}/cluster.toml`;
    Deno.writeTextFileSync(config, clusterToml(1, ports) + moreConfig);
    const options = ["--config", config, "--data", this.#folder, "--new-cluster", "--console"];
    const { program, args } = programCommand(["--node", "1", ...options]);
    const command = shellLine([program, ...args.toSpliced(1, 0, "--allow-run")]);
    const line = shell?.replace("NODE", command) ?? `exec ${command}`;
    this.#terminal = new Deno.Command("script", {
      args: ["--quiet", "--return", "--command", line, "/dev/null"],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    this.#keys = this.#terminal.stdin.getWriter();
    this.#reading = this.#read();
    this.client = new RpcClient({ servers: [{ host: "127.0.0.1", port: ports[1] ?? 0 }] });
  }

  type(text: string): Promise<void> {
    return this.#keys.write(new TextEncoder().encode(text));
  }

  /** Waits until this is shown, and forgets all that was before it. */
  async until(pattern: RegExp): Promise<RegExpExecArray> {
    for (const deadlineMs = performance.now() + PATIENCE_MS; performance.now() < deadlineMs;) {
      const match = pattern.exec(this.shown);
      if (match !== null) {
        this.shown = this.shown.slice(match.index + match[0].length);
        return match;
      }
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    throw new Error(`never shown: ${pattern}\n${this.shown}`);
  }

  /** Resolves to the exit code of the node. */
  async ended(): Promise<number> {
    return (await this.#terminal.status).code;
  }

  hangUp(): void {
    this.#terminal.kill("SIGKILL");
  }

  async #read(): Promise<void> {
    for await (const text of this.#terminal.stdout.pipeThrough(new TextDecoderStream())) this.shown += text;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.client.close();
    // If the test has failed, the node still runs. To wait for it would hide the failure for ever.
    const limit = setTimeout(async () => killAll(await processTree(this.#terminal.pid), "SIGKILL"), 10_000);
    await this.#terminal.status;
    clearTimeout(limit);
    await this.#keys.close().catch(() => {});
    await this.#reading;
    Deno.removeSync(this.#folder, { recursive: true });
  }
}

Deno.test({
  name: `quit at the console on its own terminal ends a node in good order${sentence}`,
  ignore: !hasScript,
  async fn() {
    await using terminal = new NodeTerminal();
    await terminal.until(/\[node 1:leader:1\] cmd: /);
    await terminal.type("log_length\r");
    await terminal.until(FIRST_ENTRIES);
    await terminal.type("quit\r");
    assertEquals(await terminal.ended(), 0);
    await terminal.until(/node 1 .*stopped/);
  },
});

Deno.test({
  name: `Ctrl-Z at the console on its own terminal stops neither${sentence}`,
  ignore: !hasScript,
  async fn() {
    await using terminal = new NodeTerminal();
    await terminal.until(/\[node 1:leader:1\] cmd: /);
    await terminal.type("\x1a");
    await terminal.until(/Ctrl-D/);
    await terminal.type("log_length\r");
    await terminal.until(FIRST_ENTRIES);
    await terminal.type("quit\r");
    assertEquals(await terminal.ended(), 0);
  },
});

Deno.test({
  name: `a node in the background leaves the terminal to others, and has its console elsewhere${sentence}`,
  ignore: !hasScript,
  async fn() {
    await using terminal = new NodeTerminal("set -m; NODE & wait; echo over");
    const [, pid] = await terminal.until(PID);
    await terminal.until(/drafty console --node 1/);
    await terminal.client.put("k", "v");
    Deno.kill(Number(pid), "SIGTERM");
    await terminal.until(/over/);
    assertEquals(await terminal.ended(), 0);
  },
});

Deno.test({
  name: `a node serves on when its terminal hangs up${sentence}`,
  ignore: !hasScript,
  async fn() {
    await using terminal = new NodeTerminal();
    const [, pid] = await terminal.until(PID);
    await terminal.until(/cmd: /);
    terminal.hangUp();
    try {
      await terminal.client.put("k", "v");
      await new Promise((resolve) => setTimeout(resolve, 500)); // its console ends
      assertMatch(new TextDecoder().decode(await terminal.client.get("k")), /^v$/);
    } finally {
      Deno.kill(Number(pid), "SIGTERM");
      while (isRunning(Number(pid))) await new Promise((resolve) => setTimeout(resolve, 10));
    }
  },
});

for (const signals of [["SIGTERM"], ["SIGTERM", "SIGINT"]] as const) {
  Deno.test({
    name: `after ${signals.join(" and ")} the terminal has its echo again${sentence}`,
    ignore: !hasScript,
    async fn() {
      await using terminal = new NodeTerminal("NODE; sleep 0.6; stty -a"); // by itself, the console needs over 1 s
      const [, pid] = await terminal.until(PID);
      await terminal.until(/cmd: /);
      // A second signal ends the node at once.
      for (const signal of signals) Deno.kill(Number(pid), signal);
      assertEquals((await terminal.until(/(-?)echo /))[1], "");
    },
  });
}

function isRunning(pid: number): boolean {
  try {
    // A process that has ended and was not waited for is none any more.
    return !/^State:\s+Z/m.test(Deno.readTextFileSync(`/proc/${pid}/status`));
  } catch {
    return false;
  }
}

Deno.test({
  name: `a node that demands TLS has its console too${sentence}`,
  ignore: !hasScript,
  async fn() {
    const folder = Deno.makeTempDirSync({ prefix: "drafty-attached-" });
    using _removal = { [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }) };
    const tls = new TlsFiles(folder);
    await tls.addAuthority();
    await tls.certify(1);
    await using terminal = new NodeTerminal(undefined, tls.table);
    await terminal.until(/\[node 1:leader:1\] cmd: /);
    await terminal.type("quit\r");
    assertEquals(await terminal.ended(), 0);
  },
});
