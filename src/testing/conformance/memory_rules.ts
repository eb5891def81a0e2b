/**
 * Buffer ownership rules. Each check returns a description of the violation, or undefined.
 *
 * @module
 */
import { hashBytes } from "../../state_machine/mod.ts";
import { type CopyInput, inLargerBuffer } from "./machine_host.ts";
import {
  type CheckContext,
  diffStates,
  formatBytes,
  hashChunks,
  hashSnapshot,
  observeState,
} from "./check_context.ts";

/**
 * The byte with which a command's buffer is filled after the command is applied, to simulate buffer reuse.
 */
const OVERWRITTEN = 0xa5;

export function checkByteOffset(context: CheckContext): string | undefined {
  const inOwnBuffer: CopyInput = (bytes) => new Uint8Array(bytes);
  const alone = recordOutcomes(context, inOwnBuffer);
  const inside = recordOutcomes(context, inLargerBuffer);
  const different = alone.find(({ outcome }, at) => outcome !== inside[at]?.outcome);
  if (different === undefined) return undefined;
  // If two identical runs differ too, the offset is not to blame. Another rule reports nondeterminism.
  const isDeterministic = recordOutcomes(context, inOwnBuffer).every(({ outcome }, at) =>
    outcome === alone[at]?.outcome
  );
  return isDeterministic
    ? `${different.what} changed when the bytes were a view into a larger buffer`
    : undefined;
}

/** Records the outcome of each call that takes bytes. Other rules decide whether throwing is allowed. */
function recordOutcomes(
  { create, commands, queries }: CheckContext,
  copyInput: CopyInput,
): { what: string; outcome: string }[] {
  const attempt = (what: string, call: () => unknown) => {
    try {
      return { what, outcome: `${call()}` };
    } catch {
      return { what, outcome: "it threw" };
    }
  };
  const host = create(copyInput);
  const copy = create(copyInput);
  return [
    ...commands.flatMap((command) => [
      attempt(`the level of ${formatBytes(command)}`, () => host.requiredLevel(command)),
      attempt(
        `the effect of applying ${formatBytes(command)}`,
        () => [hashBytes(host.apply(command)), host.machine.digest],
      ),
    ]),
    ...queries.map((query) =>
      attempt(`the results of query ${formatBytes(query)}`, () => hashChunks(host.query(query)))
    ),
    attempt("the state after restore()", () => {
      // Pages of the wrong type are reported by another rule.
      const pages = [...host.machine.snapshot()].filter((page) => page instanceof Uint8Array);
      return [copy.restore(pages, commands.length), hashSnapshot(copy)];
    }),
  ];
}

/**
 * Checks that `requiredLevel()`, `prefetch()` and `apply()` do not modify a command's bytes. If a command
 * shares the log's memory, a leader would replicate the modified bytes.
 */
export function checkCommandUnmodified({ create, commands }: CheckContext): string | undefined {
  let input: Uint8Array | undefined;
  const host = create((bytes) => input = inLargerBuffer(bytes));
  for (const command of commands) {
    const digest = hashBytes(command);
    const calls = {
      requiredLevel: () => host.requiredLevel(command),
      prefetch: () => host.prefetch([command]),
      apply: () => host.apply(command),
    };
    for (const [method, call] of Object.entries(calls)) {
      input = undefined;
      try {
        call();
      } catch {
        // Exceptions are reported by other rules.
      }
      if (input !== undefined && hashBytes(input) !== digest) {
        return `${method}() modified ${formatBytes(command)}`;
      }
    }
  }
}

export function checkCommandNotRetained(context: CheckContext): string | undefined {
  let input: Uint8Array = new Uint8Array();
  const host = context.create((bytes) => input = inLargerBuffer(bytes));
  const other = context.create();
  for (const command of context.commands) {
    // A node may keep a result without copying it, so it must not alias the command.
    if (host.apply(command).buffer === input.buffer) {
      return `the result of ${formatBytes(command)} was a view of the command; return a copy`;
    }
    input.fill(OVERWRITTEN);
  }
  other.applyAll(context.commands);
  return diffStates(
    observeState(other, context),
    observeState(host, context),
    "when commands were overwritten afterwards",
  );
}

/**
 * Checks that a query's result does not change when later results are read. A node pulls several results
 * before sending them, so they must not reuse a buffer.
 */
export function checkResultBuffers({ create, commands, queries }: CheckContext): string | undefined {
  const host = create();
  host.applyAll(commands);
  for (const query of queries) {
    const taken = Array.from(host.query(query), (result) => ({ result, digest: hashBytes(result) }));
    if (taken.every(({ result, digest }) => hashBytes(result) === digest)) continue;
    return `a result of query ${formatBytes(query)} changed when later results were read`;
  }
}
