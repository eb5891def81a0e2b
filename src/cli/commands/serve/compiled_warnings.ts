/**
 * Unlike `deno run`, a compiled program does not raise its open file limit, and ignores DENO_V8_FLAGS.
 *
 * @module
 */
import { countQueuedHttpConnections, type Limits } from "../../../config/mod.ts";

/** For log segments, snapshots and the runtime itself. */
const RESERVED_DESCRIPTORS = 256;

/** Call this before the node revokes its permissions. */
export function findCompiledWarnings(
  limits: Pick<Limits, "clientConnections" | "peerConnections" | "httpConnections">,
  openFileLimit = readOpenFileLimit(),
  v8Flags = Deno.env.get("DENO_V8_FLAGS"),
): string[] {
  const needed = limits.clientConnections + limits.peerConnections +
    limits.httpConnections + countQueuedHttpConnections(limits) + RESERVED_DESCRIPTORS;
  const warnings: string[] = [];
  if (openFileLimit < needed) {
    warnings.push(
      `the open file limit is ${openFileLimit || "unknown"} and a compiled executable cannot raise it; ` +
        `set ulimit -n or LimitNOFILE to at least ${needed}`,
    );
  }
  if (v8Flags) {
    warnings.push("a compiled executable ignores DENO_V8_FLAGS; use the npm server package to set V8 flags");
  }
  return warnings;
}

/** Returns 0 if there is no shell. Deno has no getrlimit, and reading /proc requires all permissions. */
function readOpenFileLimit(): number {
  try {
    const { stdout } = new Deno.Command("/bin/sh", { args: ["-c", "ulimit -n"] }).outputSync();
    return Number(new TextDecoder().decode(stdout).replace("unlimited", "Infinity"));
  } catch {
    return 0;
  }
}
