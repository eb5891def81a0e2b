/**
 * What signals do to a node, from the first moment on: real processes, one of them the first of its own namespace, as
 * in a container.
 */
import { assertEquals, assertExists, assertMatch, assertRejects } from "@std/assert";
import { clusterToml } from "../../../../src/cli/commands/demo/local_cluster.ts";
import { freePorts } from "../../../../src/platform/deno/net/free_ports.ts";
import { OutcomeUnknownError, RpcClient, type ServerAddress } from "../../../../src/client/mod.ts";
import { programCommand } from "../../../chaos/program.ts";
import { eventually, PATIENCE_MS, sleep } from "../../../chaos/waiting.ts";
import { permitted } from "../../capture.ts";

const { isAllowed, named } = await permitted("net", "read", "write", "run");
/** Makes a process the first of a namespace: there a signal without a handler is lost. */
const AS_FIRST = ["unshare", "--pid", "--fork", "--kill-child"];
const canBeFirst = isAllowed && await worksHere([...AS_FIRST, "true"]);
/** The first log line, written once the signal handlers are installed. */
const STARTED = /\b(process|pid) \d+/i;

async function worksHere([program = "", ...args]: readonly string[]): Promise<boolean> {
  try {
    return (await new Deno.Command(program, { args, stdout: "null", stderr: "null" }).output()).success;
  } catch {
    return false;
  }
}

/** A node of a cluster of one, and what it says. */
class Node implements AsyncDisposable {
  readonly #folder = Deno.makeTempDirSync({ prefix: "drafty-signals-" });
  readonly #child: Deno.ChildProcess;
  readonly #reading: Promise<void>;
  readonly server: ServerAddress;
  said = "";

  /** @param command what to run instead of the node */
  constructor(before: readonly string[], options: readonly string[] = [], command?: readonly string[]) {
    const config = `${this.#folder}/cluster.toml`;
    const ports = freePorts("127.0.0.1", 2);
    this.server = { host: "127.0.0.1", port: ports[1] ?? 0 };
    Deno.writeTextFileSync(config, clusterToml(1, ports));
    const node = ["--node", "1", "--data", `${this.#folder}/data`, "--log", "text"];
    const args = [...command ?? node, "--config", config, ...options];
    const { program, args: all } = programCommand(args);
    const [first = "", ...rest] = [...before, program, ...all];
    this.#child = new Deno.Command(first, { args: rest, stdin: "null", stdout: "piped", stderr: "piped" })
      .spawn();
    this.#reading = Promise.all([this.#child.stdout, this.#child.stderr].map(async (stream) => {
      for await (const text of stream.pipeThrough(new TextDecoderStream())) this.said += text;
    })).then(() => {});
  }

  async until(pattern: RegExp): Promise<void> {
    for (const deadlineMs = performance.now() + 20_000; !pattern.test(this.said);) {
      if (performance.now() > deadlineMs) throw new Error(`never said ${pattern}:\n${this.said}`);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }

  /** Signals the node itself, not the program that gave it its namespace. */
  async signal(signal: Deno.Signal, isFirst = false): Promise<void> {
    if (!isFirst) return this.#child.kill(signal);
    const children = `/proc/${this.#child.pid}/task/${this.#child.pid}/children`;
    const pid = Number((await Deno.readTextFile(children)).trim());
    // To signal process 0 is to signal everybody here, the tests too.
    if (pid === 0) throw new Error("the node has not begun yet");
    Deno.kill(pid, signal);
  }

  async ended(): Promise<number> {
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
    Deno.removeSync(this.#folder, { recursive: true });
  }
}

function signalTest(sentence: string, canRun: boolean, fn: () => Promise<void>): void {
  const why = isAllowed && !canRun ? ` (ignored: needs ${AS_FIRST.join(" ")})` : "";
  Deno.test({ name: named(sentence) + why, ignore: !canRun, fn });
}

/** A port where nobody listens: a node that is to join there waits. */
const NOWHERE = () => `127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`;

for (const isFirst of [false, true]) {
  const [before, who] = isFirst ? [AS_FIRST, "a node that is PID 1"] : [[], "a node"];
  const canRun = isFirst ? canBeFirst : isAllowed;

  signalTest(`${who} ends cleanly on SIGTERM while it is still starting`, canRun, async () => {
    await using node = new Node(before);
    await node.until(STARTED);
    await node.signal("SIGTERM", isFirst);
    assertEquals(await node.ended(), 0, node.said);
    assertMatch(node.said, /^\d{4}-\d\d-\d\dT[\d:.]+Z node 1 .*SIGTERM/m);
  });

  signalTest(`${who} ends cleanly on SIGTERM while it waits to join`, canRun, async () => {
    await using node = new Node(before, ["--join", NOWHERE()]);
    await node.until(STARTED);
    await node.signal("SIGTERM", isFirst);
    assertEquals(await node.ended(), 0, node.said);
    assertMatch(node.said, /node 1 .*SIGTERM/);
  });
}

signalTest("a command of the client that is PID 1 is ended by SIGTERM", canBeFirst, async () => {
  await using client = new Node(AS_FIRST, ["--timeout", "1m"], ["client", "get", "key"]);
  using silent = Deno.listen({ hostname: client.server.host, port: client.server.port });
  // It has its handlers once it connects. An earlier signal is lost, or aborts Deno (`stop_signals.ts`).
  using connection = await Promise.race([silent.accept(), client.ended().then(() => undefined)]);
  assertExists(connection, client.said);
  await client.signal("SIGTERM", true);
  assertEquals(await client.ended(), 143, client.said);
});

signalTest(
  "a node goes on whatever its terminal wants, and says with which signal it ends",
  isAllowed,
  async () => {
    await using node = new Node([]);
    await node.until(STARTED);
    for (const signal of ["SIGHUP", "SIGTTIN", "SIGUSR2"] as const) await node.signal(signal);
    await node.until(/ to leader/);
    await new Promise((resolve) => setTimeout(resolve, 100));
    await node.signal("SIGINT");
    assertEquals(await node.ended(), 0, node.said);
    assertMatch(node.said, /node 1 .*SIGINT/);
  },
);

/** Where Deno opens its debugger. */
const DEBUGGER = { hostname: "127.0.0.1", port: 9229 };

function isDebuggerOpen(): Promise<boolean> {
  return Deno.connect(DEBUGGER).then((connection) => (connection.close(), true), () => false);
}

Deno.test({
  name: named("SIGUSR1 leaves no debugger open, through which every user of the machine could run code"),
  // The debugger of another program may have the port.
  ignore: !isAllowed || await isDebuggerOpen(),
  async fn() {
    await using node = new Node([]);
    await node.until(/ to leader/);
    await sleep(1_000); // Deno heeds the signal only when it has run for half a second
    await node.signal("SIGUSR1");
    await node.until(/node 1 .*SIGUSR1/);
    await eventually("the port of the debugger to close", PATIENCE_MS, async () => !await isDebuggerOpen());
    await node.signal("SIGTERM");
    assertEquals(await node.ended(), 0, node.said);
  },
});

signalTest(
  "a node goes on where nobody takes the line that it prints when it listens",
  isAllowed,
  async () => {
    await using node = new Node(["sh", "-c", 'exec "$@" > /dev/full', "sh"]);
    await node.until(/ to leader/);
    await node.signal("SIGTERM");
    assertEquals(await node.ended(), 0, node.said);
  },
);

signalTest("a node whose files may not grow refuses writes, and lives on", isAllowed, async () => {
  // The program that runs it would be ended too, by the files of its cache.
  await using node = new Node(["sh", "-c", `ulimit -f 512; trap '' XFSZ; exec "$@"`, "sh"]);
  await node.until(/ to leader/);
  using client = new RpcClient({ servers: [node.server], timeoutMs: 60_000 });
  const value = new Uint8Array(60_000);
  await client.put("key 0", value);
  await assertRejects(
    () => client.put("too much", new Uint8Array(600_000), { timeoutMs: 1_000 }),
    OutcomeUnknownError,
  );
  await node.until(/ulimit -f/);
  assertEquals((await client.status()).writeObstacle, "fileTooLarge");
  assertEquals((await client.get("key 0"))?.length, value.length);
  await node.signal("SIGTERM");
  assertEquals(await node.ended(), 0, node.said);
});
