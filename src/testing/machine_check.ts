/**
 * Puts a state machine through all that its contract says (`src/machine/state_machine.ts`).
 *
 * It lives through many short histories: samples of its commands, the same with a byte changed or missing, and noise, in an
 * order that a seed decides. So whatever is found is found again.
 *
 * @module
 */
import type { StateMachine } from "../machine/mod.ts";
import { MachineCheckError } from "./errors.ts";
import { MACHINE_RULES, type MachineRule, type Trial } from "./machine_rules.ts";

/** What a machine understands. */
export interface MachineSamples {
  /** Commands that change the state, best in different ways. */
  readonly commands: readonly Uint8Array[];
  /** Questions whose answers show the state. */
  readonly questions: readonly Uint8Array[];
  /** Questions for `subscribe`, if they differ. */
  readonly watched?: readonly Uint8Array[];
  /** How many histories it lives through; by default 20. */
  readonly histories?: number;
}

const MAX_HISTORY_COMMANDS = 60;
const MAX_NOISE_BYTES = 40;

/**
 * Checks a machine, and throws an error that names the rule which it breaks, and how.
 *
 * @param make makes a new one, in its first state, at each call
 * @throws {MachineCheckError}
 */
export function checkStateMachine(make: () => StateMachine, samples: MachineSamples): void {
  const { commands, questions, watched = questions, histories = 20 } = samples;
  if (commands.length === 0) {
    throw new MachineCheckError("noSamples", "commands is empty; give some that change the state");
  }
  if (questions.length === 0) {
    throw new MachineCheckError("noSamples", "questions is empty; give some whose answers tell of it");
  }
  for (let seed = 1; seed <= histories; seed++) {
    const trial = { make, questions, watched, commands: historyOf(commands, seed) };
    for (const { rule, problemOf } of MACHINE_RULES) {
      const problem = tried(problemOf, trial);
      if (problem === undefined) continue;
      throw new MachineCheckError(
        "brokenMachine",
        `the state machine "${make().name}" breaks its contract: ${rule}. In history ${seed}, ${problem}`,
        rule,
      );
    }
  }
}

/** A machine that throws in a trial has not kept its rule. The stack says in which of its methods. */
function tried(problemOf: MachineRule["problemOf"], trial: Trial): string | undefined {
  try {
    return problemOf(trial);
  } catch (error) {
    const where = error instanceof Error ? /^\s*(at .*)$/m.exec(error.stack ?? "")?.[1] : undefined;
    return `it threw: ${error}${where === undefined ? "" : `, ${where}`}`;
  }
}

/** Some of the samples, whole and damaged, and noise. Each history begins with all samples as they are. */
function historyOf(samples: readonly Uint8Array[], seed: number): Uint8Array[] {
  const below = diceOf(seed);
  const history = [...samples];
  while (history.length < Math.max(MAX_HISTORY_COMMANDS, 2 * samples.length)) {
    const sample = samples[below(samples.length)] ?? new Uint8Array();
    const kind = below(8);
    if (kind > 2) history.push(sample);
    else if (kind === 2) history.push(sample.slice(0, below(sample.length + 1)));
    else if (kind === 1) history.push(sample.map((byte, at) => at === seed % 8 ? below(256) : byte));
    else history.push(Uint8Array.from({ length: below(MAX_NOISE_BYTES) }, () => below(256)));
  }
  return history;
}

/** Whole numbers below a limit, the same for one seed each time (xorshift32). */
function diceOf(seed: number): (limit: number) => number {
  let state = Math.imul(seed, 0x9e3779b1) | 1;
  return (limit) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % limit;
  };
}
