/**
 * A test cluster's node: finds `src/node/deno/test_node.ts`, launches it and sends it commands.
 *
 * @module
 */
import { DraftyError } from "../../packraft/mod.ts";
import { loadSpawn, NodeProcess } from "./node_process.ts";

const DENO_FLAGS = [
  "--quiet",
  "--no-prompt",
  "--allow-net",
  "--allow-read",
  "--allow-write",
  "--allow-env=DRAFTY_PORTS",
  "--allow-sys=statfs,systemMemoryInfo",
];

/** A node of a test cluster could not be started. `cause` has the details. */
export class TestClusterError extends DraftyError {
  /** Identifies the error where `instanceof` is not an option. */
  override readonly name = "TestClusterError";
  /** Machine-readable error code. */
  override readonly code = "testClusterFailed";
  /** Who can fix the error. */
  override readonly fault = "operator";
}

export interface ControlledNode {
  readonly process: NodeProcess;
  /** Sends a command to the node's process, and resolves to its result. Only one call may be in flight. */
  call<Result = void>(command: "findPorts" | "block" | "start", ...args: unknown[]): Promise<Result>;
}

export async function spawnNode(
  id: number,
  directory: string,
  log?: (line: string) => void,
): Promise<ControlledNode> {
  const [program, ...script] = await findProgram();
  const process = new NodeProcess(id, await loadSpawn());
  let respond = (_line: string) => {};
  const exited = process.launch({
    program,
    args: ["run", ...DENO_FLAGS, ...script, directory],
    env: { DENO_NO_UPDATE_CHECK: "1" },
    hasInput: true,
    onLine: (line, stream) => stream === "stdout" ? respond(line) : log?.(line),
  });
  return {
    process,
    async call(...command) {
      process.write(`${JSON.stringify(command)}\n`);
      const response = await Promise.race([new Promise<string>((resolve) => respond = resolve), exited]);
      if (typeof response !== "string") {
        throw new TestClusterError(`test node exited (${response.reason})`, {
          cause: process.recentLines.join("\n"),
        });
      }
      const { result, error } = JSON.parse(response);
      if (error === undefined) return result;
      throw new TestClusterError(`cannot start a test node: ${error.message}`, { cause: error });
    },
  };
}

/**
 * Returns the Deno executable and the arguments that run a test node's script. The script is in the same
 * source tree as this file, except under npm, where it is in the package from git or in the server package.
 */
async function findProgram(): Promise<[deno: string, ...args: string[]]> {
  const url: string | undefined = import.meta.url; // undefined in CommonJS
  if (url?.endsWith(".ts")) {
    // In a checkout, let Deno find drafty's `deno.lock`, which saves registry lookups. When this module is
    // loaded from a remote URL, pass `--no-lock`, or Deno would modify the application's `deno.lock`.
    const flags = url.startsWith("file:") ? [] : ["--no-lock"];
    return [Deno.execPath(), ...flags, new URL("../node/deno/test_node.ts", url).href];
  }
  const { Module: { createRequire } } = await import("node:module");
  try {
    const script = findScript(createRequire(url ?? `${globalThis.process.cwd()}/package.json`));
    // Run the real Deno executable. The npm package's `bin` may be a wrapper, and killing that with SIGKILL
    // would leave the node running.
    return [createRequire(script)("deno/install_api.cjs").runInstall(), "--no-config", "--no-lock", script];
  } catch (cause) {
    throw new TestClusterError("cannot find the drafty server; run npm install -D @drafty/server", { cause });
  }
}

function findScript(require: { resolve(specifier: string): string }): string {
  try {
    return require.resolve("@drafty/drafty/test_node.js");
  } catch {
    return require.resolve("@drafty/server/test_node.js");
  }
}
