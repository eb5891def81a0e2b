/**
 * Injects system call faults into a running node with strace.
 *
 * @module
 */
import { segmentName, segmentSequence } from "../../../src/storage/wal/segment_format.ts";
import type { NodeCluster } from "./cluster.ts";
import { eventually } from "../waiting.ts";

const ATTACH_TIMEOUT_MS = 15_000;

/** A fault on the node's first log segment. The fields map to strace's `inject` option, which counts calls per thread. */
export type SystemCallFault =
  /** The `when`th call and all later ones fail. */
  | { readonly call: "fdatasync" | "write"; readonly error: "EIO" | "ENOSPC"; readonly when: number }
  /** The `when`th `write` is skipped but reports `returns` bytes written. */
  | { readonly call: "write"; readonly returns: number; readonly when: number }
  /** Every call is delayed on entry. */
  | { readonly call: "fdatasync" | "write"; readonly delayMs: number };

/** A fault on any of the process's files. */
export interface ProcessFault {
  readonly call: "fdatasync" | "fsync" | "rename" | "unlink" | "ftruncate";
  /** Counted per thread, from when strace is attached. */
  readonly when: number;
  /** Whether the call fails with EIO or the process is killed during it. */
  readonly effect: "EIO" | "KILL";
}

export interface TracedCall {
  /** Unix time in seconds. */
  readonly time: number;
  readonly text: string;
}

/** strace, attached to a node. */
export class SystemCallTrace implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #path: string;
  readonly #output: Promise<unknown>;

  private constructor(child: Deno.ChildProcess, path: string, output: Promise<unknown>) {
    this.#child = child;
    this.#path = path;
    this.#output = output;
  }

  /**
   * Injects a fault that affects only the active segment, not sockets or stdio. Resolves once strace is attached.
   */
  static attach(cluster: NodeCluster, node: number, fault: SystemCallFault): Promise<SystemCallTrace> {
    const directory = `${cluster.dataDirectory}/${node}`;
    // A node that is killed between two checkpoints restarts in a new segment.
    const sequences = [...Deno.readDirSync(directory)].map(({ name }) => segmentSequence(name) ?? 0);
    const logFile = `${directory}/${segmentName(Math.max(...sequences))}`;
    return SystemCallTrace.#attach(cluster, node, ["-P", logFile, "-e", `inject=${formatInjection(fault)}`]);
  }

  /** Like `attach`, but for all files. */
  static attachToProcess(cluster: NodeCluster, node: number, fault: ProcessFault): Promise<SystemCallTrace> {
    const { call, when, effect } = fault;
    const injected = effect === "EIO" ? "error=EIO" : "signal=KILL";
    return SystemCallTrace.#attach(cluster, node, [
      "-e",
      `trace=${call}`,
      "-e",
      `inject=${call}:${injected}:when=${when}`,
    ]);
  }

  static async #attach(
    cluster: NodeCluster,
    node: number,
    straceArgs: readonly string[],
  ): Promise<SystemCallTrace> {
    const { pid } = cluster.node(node);
    const path = Deno.makeTempFileSync({ dir: cluster.directory, prefix: "strace-" });
    const child = new Deno.Command("strace", {
      args: ["-f", "-ttt", "-o", path, "-p", `${pid}`, ...straceArgs],
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    let stderr = "";
    const output = (async () => {
      for await (const text of child.stderr.pipeThrough(new TextDecoderStream())) stderr += text;
    })();
    const trace = new SystemCallTrace(child, path, output);
    // "attached with 7 threads", or "attached"
    await eventually(`strace to attach to node ${node}`, ATTACH_TIMEOUT_MS, () => stderr.includes("attached"))
      .catch(async (error) => {
        await trace[Symbol.asyncDispose]();
        throw new Error(`${error.message}; stderr: ${stderr}`);
      });
    return trace;
  }

  /** The calls traced so far. Complete once the node has exited or strace has detached. */
  calls(): TracedCall[] {
    const lines = Deno.readTextFileSync(this.#path).split("\n");
    return lines.flatMap((line) => {
      const [, time, text] = /^\d+\s+(\d+\.\d+) (.*)$/.exec(line) ?? [];
      return time === undefined || text === undefined ? [] : [{ time: Number(time), text }];
    });
  }

  /** Resolves when strace exits, as it does when the traced node exits. */
  async waitForExit(): Promise<void> {
    await this.#child.status;
    await this.#output;
  }

  /** Detaches, leaving the node running. */
  async [Symbol.asyncDispose](): Promise<void> {
    try {
      this.#child.kill("SIGINT");
    } catch (error) {
      // strace has already exited with the node.
      if (!(error instanceof TypeError) && !(error instanceof Deno.errors.NotFound)) throw error;
    }
    await this.waitForExit();
  }
}

/** Returns why strace cannot inject faults on this host, or undefined if it can. */
export async function straceProblem(): Promise<string | undefined> {
  try {
    const { success } = await new Deno.Command("strace", {
      args: ["-f", "-o", "/dev/null", "-e", "inject=fdatasync:error=EIO:when=1", "true"],
      stdin: "null",
      stdout: "null",
      stderr: "null",
    }).output();
    return success ? undefined : "strace cannot trace: ptrace is not permitted";
  } catch (error) {
    return `cannot run strace: ${error instanceof Error ? error.message : error}`;
  }
}

function formatInjection(fault: SystemCallFault): string {
  if ("error" in fault) return `${fault.call}:error=${fault.error}:when=${fault.when}+`;
  if ("returns" in fault) return `${fault.call}:retval=${fault.returns}:when=${fault.when}`;
  return `${fault.call}:delay_enter=${fault.delayMs}ms`;
}
