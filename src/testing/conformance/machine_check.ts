/**
 * The state machine conformance test: checks each rule (`machine_rules.ts`) against many short sequences
 * (`sequences.ts`).
 *
 * @module
 */
import type { StateMachine } from "../../state_machine/mod.ts";
import { ConformanceError } from "./errors.ts";
import { generateSequences, largeResultSequences } from "./sequences.ts";
import { type CopyInput, MachineHost } from "./machine_host.ts";
import { APPLY_RULES, MACHINE_RULES, type MachineRule } from "./machine_rules.ts";
import type { CheckContext } from "./check_context.ts";

/** Valid inputs from which {@linkcode checkStateMachine} generates its test cases. */
export interface StateMachineSamples {
  /** At least one command that changes the state. Ideally, include every kind of command. */
  readonly commands: readonly Uint8Array[];
  /** At least one query. Together, their results should expose the whole state. */
  readonly queries: readonly Uint8Array[];
  /** Queries for `subscribe`. Defaults to `queries`. */
  readonly subscriptionQueries?: readonly Uint8Array[];
  /**
   * The number of random command sequences. Defaults to 20. Sequences with oversized inputs always run as
   * well.
   */
  readonly sequences?: number;
}

/**
 * Tests a state machine against the {@linkcode StateMachine} contract: determinism, snapshots, read
 * isolation, buffer ownership and malformed input. Runs synchronously, without a cluster.
 *
 * It tries corrupted commands of up to 2 MiB, overlapping and cancelled snapshots and queries, batches, idle
 * periods of weeks and a shifted clock. Like a real node, it passes byte arrays that are views into larger
 * buffers, and pages that can be iterated only once.
 *
 * It looks for oversized results by padding and repeating the sample commands. Padding breaks a length prefix
 * or checksum, so for such formats include a sample of the largest size that you accept.
 *
 * The check only compares the state machine with itself. It does not cover:
 *
 * - Whether results and events are correct, missing or duplicated.
 * - Commands unlike the samples, or states that take more than a few dozen commands to reach, such as
 *   oversized pages and digest collisions.
 * - Dependencies on files, environment variables or the time zone.
 * - Clock reads through `Intl`, or through a reference to `Date.now` saved earlier.
 * - Latency and memory use.
 * - A `nextDeadline` that stays in the past, which makes the leader append an entry every 20 ms.
 * - `retainedBytes`, `itemCount`, `internalItemCount`, events of a subscription that is `done`, and events
 *   caused by `restore`.
 * - Compatibility with earlier versions of the state machine.
 *
 * @example
 * ```ts
 * import { checkStateMachine } from "@drafty/drafty/testing";
 *
 * checkStateMachine(() => {
 *   let value = 0;
 *   return {
 *     name: "register",
 *     sizeBytes: 1,
 *     get digest() {
 *       return value;
 *     },
 *     apply: (command) => Uint8Array.of(value = command[0] ?? value),
 *     query: () => [Uint8Array.of(value)],
 *     snapshot: () => [Uint8Array.of(value)],
 *     restore([page]) {
 *       value = page?.[0] ?? 0;
 *     },
 *   };
 * }, { commands: [Uint8Array.of(1), Uint8Array.of(2)], queries: [new Uint8Array()] });
 * ```
 *
 * @param create returns a new state machine in its initial state on each call
 * @throws {ConformanceError} with code `brokenMachine` for the first violated rule, or `noSamples` if the
 * samples are empty or invalid
 * @throws {TypeError} if `commands` or `queries` is absent
 */
export function checkStateMachine(create: () => StateMachine, samples: StateMachineSamples): void {
  const { commands, queries, subscriptionQueries = queries, sequences = 20 } = samples;
  for (const [name, values] of Object.entries({ commands, queries, subscriptionQueries })) {
    const at = values.findIndex((sample) => !(sample instanceof Uint8Array));
    if (at < 0) continue;
    throw new ConformanceError(
      "noSamples",
      `${name}[${at}] must be a Uint8Array; encode strings with TextEncoder`,
    );
  }
  if (commands.length === 0) {
    throw new ConformanceError("noSamples", "commands is empty; add a command that changes the state");
  }
  if (queries.length === 0) {
    throw new ConformanceError("noSamples", "queries is empty; add a query that reads the state");
  }
  const createHost = (copyInput?: CopyInput) => new MachineHost(create(), copyInput);
  let number = 0;
  const check = (sequence: readonly Uint8Array[], rules: readonly MachineRule[]) => {
    number++;
    const context = { create: createHost, queries, subscriptionQueries, commands: sequence };
    for (const { rule, findViolation, subscribes } of rules) {
      const { problem, hasThrown } = attempt(findViolation, context);
      if (problem === undefined) continue;
      const mayBeSamples = samples.subscriptionQueries === undefined && subscribes && hasThrown;
      const hint = mayBeSamples
        ? ". If subscribe() and query() accept different queries, set subscriptionQueries"
        : "";
      throw new ConformanceError(
        "brokenMachine",
        `state machine "${create().name}" violates its contract: ${rule}. In sequence ${number}, ${problem}${hint}`,
        rule,
      );
    }
  };
  for (const sequence of generateSequences(commands, sequences)) check(sequence, MACHINE_RULES);
  for (const sequence of largeResultSequences(commands)) check(sequence, APPLY_RULES);
  // Check the samples' levels last, so that if `requiredLevel()` throws, the rules above report it first.
  const host = createHost();
  if (commands.every((command) => host.requiredLevel(command) === Infinity)) {
    throw new ConformanceError(
      "noSamples",
      "requiredLevel() returned Infinity for every sample command; add a command that it accepts",
    );
  }
}

/**
 * Runs one rule's check, and treats an exception as a violation. The description then includes the top stack
 * frame, which identifies the failing method.
 */
function attempt(
  findViolation: MachineRule["findViolation"],
  context: CheckContext,
): { problem: string | undefined; hasThrown: boolean } {
  try {
    return { problem: findViolation(context), hasThrown: false };
  } catch (error) {
    const where = error instanceof Error ? /^\s*(at .*)$/m.exec(error.stack ?? "")?.[1] : undefined;
    return { problem: `it threw: ${error}${where === undefined ? "" : `, ${where}`}`, hasThrown: true };
  }
}
