/**
 * Runs `src/node/deno/test_node.ts` as a child process, using only APIs that both Deno and Node have.
 *
 * @module
 */
import { DraftyError } from "../../packraft/mod.ts";

const DENO_FLAGS = [
  "--quiet",
  "--no-lock",
  "--no-prompt",
  "--allow-net",
  "--allow-read",
  "--allow-write",
  "--allow-env=DRAFTY_PORTS",
  "--allow-sys=statfs,systemMemoryInfo",
];
const KEPT_LOG_LINES = 20;

/** A node of a test cluster could not be started. `cause` has the details. */
export class TestClusterError extends DraftyError {
  /** Identifies the error where `instanceof` is not an option. */
  override readonly name = "TestClusterError";
  /** Machine-readable error code. */
  override readonly code = "testClusterFailed";
  /** Who can fix the error. */
  override readonly fault = "operator";
}

export interface NodeProcess {
  readonly isRunning: boolean;
  /** Only one call may be in flight. */
  call<Result = void>(command: "findPorts" | "block" | "start", ...args: unknown[]): Promise<Result>;
  kill(): Promise<void>;
}

export async function spawnNode(directory: string, log?: (line: string) => void): Promise<NodeProcess> {
  const { spawn } = await import("node:child_process");
  const { createInterface } = await import("node:readline");
  const [deno, ...program] = await findProgram();
  const child = spawn(deno, ["run", ...DENO_FLAGS, ...program, directory]);
  let isRunning = true;
  const exited = new Promise((resolve) => {
    child.on("error", resolve).on("close", (code, signal) => resolve(signal ?? `code ${code}`));
  }).finally(() => isRunning = false);
  child.stdin.on("error", () => {}); // reported as an exit
  let lastLines: string[] = [];
  createInterface({ input: child.stderr }).on("line", (line) => {
    lastLines = [...lastLines, line].slice(-KEPT_LOG_LINES);
    log?.(line);
  });
  const responses = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    get isRunning() {
      return isRunning;
    },
    async call(...command) {
      child.stdin.write(`${JSON.stringify(command)}\n`);
      const { done, value } = await responses.next();
      if (done) {
        throw new TestClusterError(`test node exited (${await exited})`, { cause: lastLines.join("\n") });
      }
      const { result, error } = JSON.parse(value);
      if (error === undefined) return result;
      throw new TestClusterError(`cannot start a test node: ${error.message}`, { cause: error });
    },
    async kill() {
      const { pid, exitCode, signalCode } = child;
      try {
        // Deno's `child.kill()` closes stdin first, which the node takes as the signal to delete the data.
        if (pid && exitCode === null && signalCode === null) globalThis.process.kill(pid, "SIGKILL");
      } catch (error) {
        if (Object(error).code !== "ESRCH") throw error;
      }
      await exited;
    },
  };
}

/** The source is next to this file, except in the npm package, where the server is installed separately. */
async function findProgram(): Promise<[deno: string, ...args: string[]]> {
  const url: string | undefined = import.meta.url; // undefined in CommonJS
  if (url?.endsWith(".ts")) return [Deno.execPath(), new URL("../node/deno/test_node.ts", url).href];
  const { createRequire } = await import("node:module");
  try {
    const script = createRequire(url ?? `${globalThis.process.cwd()}/package.json`)
      .resolve("@drafty/server/test_node.js");
    // The deno package's bin may be a wrapper, whose child would survive SIGKILL.
    return [createRequire(script)("deno/install_api.cjs").runInstall(), "--no-config", script];
  } catch (cause) {
    throw new TestClusterError("cannot find the drafty server; run npm install -D @drafty/server", { cause });
  }
}
