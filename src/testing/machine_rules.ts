/**
 * What the contract of a state machine says, as trials: each returns what is wrong, if anything is.
 *
 * @module
 */
import { MAX_ANSWER_BYTES, MAX_PAGE_BYTES, MAX_RESULT_BYTES } from "../../packraft/mod.ts";
import { digestOf, type EntryPlace, shownKind, type StateMachine } from "../machine/mod.ts";
import { inAnotherWorld } from "./other_world.ts";

export interface Trial {
  readonly make: () => StateMachine;
  readonly questions: readonly Uint8Array[];
  readonly watched: readonly Uint8Array[];
  readonly commands: readonly Uint8Array[];
}

export interface MachineRule {
  /** What it is that must hold. */
  readonly rule: string;
  readonly problemOf: (trial: Trial) => string | undefined;
}

/** A command that is overwritten as soon as it was applied, as the log's memory may be. */
const OVERWRITTEN = 0xa5;

/** In the best order for mending them. */
export const MACHINE_RULES: readonly MachineRule[] = [
  { rule: "no bytes make apply() throw, and no time passTime()", problemOf: whatApplyThrows },
  { rule: `a result has at most ${MAX_RESULT_BYTES} B, in a Uint8Array`, problemOf: wrongResult },
  {
    rule: "the same commands make the same state and have the same results, at any time and with any luck",
    problemOf: dependsOnWorld,
  },
  { rule: "a result stays as it was given", problemOf: changedResult },
  { rule: "the bytes of a command are read while it is applied, and not kept", problemOf: keepsCommand },
  { rule: "digest is equal where states are equal, and different where they differ", problemOf: wrongDigest },
  { rule: "sizeBytes is about what capture() gives", problemOf: wrongSize },
  { rule: "pages have 1 B to 2 MiB, and answers at most 1 MiB", problemOf: wrongLength },
  {
    rule: "capture() gives the state at the moment at which its first page was taken",
    problemOf: movingCapture,
  },
  { rule: "restore() brings back all that was captured, and nothing else", problemOf: badRestore },
  { rule: "restore() without pages brings back the beginning", problemOf: badBeginning },
  { rule: "query() answers from the moment at which its first answer was taken", problemOf: movingAnswers },
  { rule: "prepare() changes nothing, whatever the commands", problemOf: changingPreparation },
  {
    rule: "levelOf() goes by the bytes alone, and a command that it does not know changes nothing",
    problemOf: wrongLevel,
  },
  { rule: "query() changes nothing, whatever the question", problemOf: changingQuestion },
  {
    rule: "subscribe() tells all that happens, once, and says when there is something",
    problemOf: badSubscription,
  },
];

// ------------------------------------------------------------------------------------------- the rules

function whatApplyThrows({ make, commands }: Trial): string | undefined {
  const machine = make();
  for (const [at, command] of commands.entries()) {
    try {
      applyAll(machine, [command], at);
    } catch (error) {
      return `${shown(command)}, or the time that passed before it, made it throw: ${error}`;
    }
  }
}

function wrongResult({ make, commands }: Trial): string | undefined {
  for (const [at, result] of applyAll(make(), commands).entries()) {
    if (!(result instanceof Uint8Array)) return `for ${shown(commands[at])} it gave ${shownKind(result)}`;
    if (result.length > MAX_RESULT_BYTES) return `the result of ${shown(commands[at])} is longer`;
  }
}

function dependsOnWorld(trial: Trial): string | undefined {
  const live = () => {
    const machine = trial.make();
    const results = applyAll(machine, trial.commands).map(digestOf);
    return { results, state: stateOf(machine, trial) };
  };
  const [first, second] = [live(), inAnotherWorld(live)];
  const at = first.results.findIndex((result, place) => result !== second.results[place]);
  if (at >= 0) return `the result of ${shown(trial.commands[at])} was another one the second time`;
  return differenceOf(first.state, second.state, "the second time");
}

function changedResult({ make, commands }: Trial): string | undefined {
  const machine = make();
  const kept: { readonly result: Uint8Array; readonly digest: number }[] = [];
  for (const [at, command] of commands.entries()) {
    for (const result of applyAll(machine, [command], at)) kept.push({ result, digest: digestOf(result) });
  }
  const changed = kept.findIndex(({ result, digest }) => digestOf(result) !== digest);
  return changed < 0
    ? undefined
    : `the result of ${shown(commands[changed])} changed when others were applied`;
}

function keepsCommand(trial: Trial): string | undefined {
  const [machine, other] = [trial.make(), trial.make()];
  for (const [at, command] of trial.commands.entries()) {
    const lent = command.slice();
    applyAll(machine, [lent], at);
    lent.fill(OVERWRITTEN);
  }
  applyAll(other, trial.commands);
  return differenceOf(
    stateOf(other, trial),
    stateOf(machine, trial),
    "when commands were overwritten afterwards",
  );
}

function wrongDigest({ make, commands }: Trial): string | undefined {
  const machine = make();
  const statesByDigest = new Map([[machine.digest >>> 0, pagesOf(machine)]]);
  const digestsByState = new Map([[pagesOf(machine), machine.digest >>> 0]]);
  for (const [at, command] of commands.entries()) {
    applyAll(machine, [command], at);
    const [digest, state] = [machine.digest >>> 0, pagesOf(machine)];
    if ((statesByDigest.get(digest) ?? state) !== state) {
      return `after ${shown(command)} it was as after something else, and the state was not`;
    }
    if ((digestsByState.get(state) ?? digest) !== digest) {
      return `after ${shown(command)} the state was as it had been before, and the digest was not`;
    }
    statesByDigest.set(digest, state);
    digestsByState.set(state, digest);
  }
}

/** A difference of this size does not matter. */
const SMALL_BYTES = 64 * 1024;

function wrongSize({ make, commands }: Trial): string | undefined {
  const machine = make();
  applyAll(machine, commands);
  const { sizeBytes } = machine;
  const captured = [...machine.capture()].reduce((sum, { length }) => sum + length, 0);
  const isNear = sizeBytes >= 0 && 4 * sizeBytes + SMALL_BYTES >= captured &&
    sizeBytes <= 4 * captured + SMALL_BYTES;
  return isNear ? undefined : `it was ${sizeBytes}, and ${captured} B were captured`;
}

function wrongLength({ make, commands, questions }: Trial): string | undefined {
  const machine = make();
  applyAll(machine, commands);
  for (const { length } of machine.capture()) {
    if (length < 1 || length > MAX_PAGE_BYTES) return `there was a page of ${length} B`;
  }
  for (const { length } of questions.flatMap((question) => [...machine.query(question)])) {
    if (length > MAX_ANSWER_BYTES) return `there was an answer of ${length} B`;
  }
}

function movingCapture({ make, commands }: Trial): string | undefined {
  const machine = make();
  const half = commands.length >>> 1;
  applyAll(machine, commands.slice(0, half));
  const then = pagesOf(machine);
  const [walk, abandoned] = [machine.capture(), machine.capture()].map((pages) => pages[Symbol.iterator]());
  const first = walk?.next();
  abandoned?.next();
  abandoned?.return?.();
  applyAll(machine, commands.slice(half), half);
  const pages = first === undefined || first.done === true || walk === undefined
    ? []
    : [first.value, ...restOf(walk)];
  if (digestOfAll(pages) !== then) return "it gave other pages when commands were applied meanwhile";
  applyAll(machine, commands, commands.length);
  if (digestOfAll(pages) !== then) return "pages that it had given changed later";
}

function badRestore(trial: Trial): string | undefined {
  const { make, commands } = trial;
  const [machine, copy] = [make(), make()];
  const half = commands.length >>> 1;
  applyAll(machine, commands.slice(0, half));
  applyAll(copy, commands.toReversed()); // all of which has to go
  copy.restore(machine.capture());
  const difference = differenceOf(stateOf(machine, trial), stateOf(copy, trial), "after restore()");
  if (difference !== undefined) return difference;
  const [own, copied] = [machine, copy].map((one) => applyAll(one, commands.slice(half), half).map(digestOf));
  if (own?.join() !== copied?.join()) return "commands that followed had other results than without it";
  return differenceOf(stateOf(machine, trial), stateOf(copy, trial), "after restore() and the same commands");
}

function badBeginning(trial: Trial): string | undefined {
  const { make, commands } = trial;
  const beginning = stateOf(make(), trial);
  const machine = make();
  applyAll(machine, commands);
  const pages = [...machine.capture()];
  machine.restore([]);
  const difference = differenceOf(beginning, stateOf(machine, trial), "after restore([])");
  if (difference !== undefined) return difference;
  try {
    machine.restore(breakingOff(pages));
  } catch {
    machine.restore([]);
  }
  return differenceOf(beginning, stateOf(machine, trial), "after restore([]) that followed one which failed");
}

function* breakingOff(pages: readonly Uint8Array[]): Generator<Uint8Array> {
  yield* pages.slice(0, -1);
  throw new Error("the disk failed");
}

function movingAnswers({ make, commands, questions }: Trial): string | undefined {
  const half = commands.length >>> 1;
  for (const question of questions) {
    const machine = make();
    applyAll(machine, commands.slice(0, half));
    const then = digestOfAll(machine.query(question));
    const walk = machine.query(question)[Symbol.iterator]();
    const first = walk.next();
    if (first.done === true) continue;
    applyAll(machine, commands.slice(half), half);
    if (digestOfAll([first.value, ...restOf(walk)]) === then) continue;
    return `the answers to ${shown(question)} were others when commands were applied meanwhile`;
  }
}

function changingPreparation(trial: Trial): string | undefined {
  const { make, commands } = trial;
  const machine = make();
  const half = commands.length >>> 1;
  applyAll(machine, commands.slice(0, half));
  const before = stateOf(machine, trial);
  machine.prepare?.(commands);
  return differenceOf(before, stateOf(machine, trial), "after prepare()");
}

function wrongLevel({ make, commands }: Trial): string | undefined {
  const [machine, untouched] = [make(), make()];
  if (machine.levelOf === undefined) return undefined;
  let time = { timeMs: 0, elapsedMs: 0 };
  for (const [at, command] of commands.entries()) {
    let level: number;
    try {
      level = machine.levelOf(command);
      if (level !== untouched.levelOf?.(command)) {
        return `the level of ${shown(command)} depended on the state`;
      }
    } catch (error) {
      return `it threw at ${shown(command)}: ${error}`;
    }
    const place = placeOf(at);
    if (level !== Infinity) {
      applyAll(machine, [command], at);
      time = place;
    } else if (changesState(machine, command, { ...time, index: place.index })) {
      return `${shown(command)} changed the state`;
    }
  }
}

/** No time passes since the last command, so only this one can change the state. */
function changesState(machine: StateMachine, command: Uint8Array, place: EntryPlace): boolean {
  const before = [machine.digest, pagesOf(machine)].join();
  machine.apply(command, { ...place, digest: digestOf(command) });
  return [machine.digest, pagesOf(machine)].join() !== before;
}

function changingQuestion(trial: Trial): string | undefined {
  const { make, commands, questions } = trial;
  const machine = make();
  applyAll(machine, commands);
  const before = stateOf(machine, trial);
  for (const question of [...questions, ...commands]) {
    try {
      const walk = machine.query(question)[Symbol.iterator]();
      if (walk.next().done !== true) walk.return?.();
      for (const _ of machine.query(question));
    } catch {
      // That is how it says that this is not a question.
    }
    const difference = differenceOf(before, stateOf(machine, trial), `after the question ${shown(question)}`);
    if (difference !== undefined) return difference;
  }
}

function badSubscription({ make, commands, watched }: Trial): string | undefined {
  for (const question of watched) {
    const [prompt, late] = [make(), make()].map((machine) => {
      let isCalled = false;
      const subscription = machine.subscribe?.(question, () => isCalled = true);
      const news: Uint8Array[] = [];
      const take = () => {
        const wasCalled = isCalled;
        isCalled = false;
        const before = news.length;
        for (let one = subscription?.next(); one !== undefined; one = subscription?.next()) news.push(one);
        return wasCalled || news.length === before;
      };
      return { machine, subscription, news, take, isCalled: () => isCalled };
    });
    if (prompt?.subscription === undefined || late?.subscription === undefined) return undefined;
    for (const [at, command] of commands.entries()) {
      applyAll(prompt.machine, [command], at);
      if (!prompt.take()) return `there was news after ${shown(command)}, and changed() was not called`;
    }
    applyAll(late.machine, commands);
    late.take();
    if (digestOfAll(prompt.news) !== digestOfAll(late.news)) {
      return `who took the news of ${shown(question)} at the end had others than who took each at once`;
    }
    late.subscription.end();
    applyAll(late.machine, commands, commands.length);
    if (late.isCalled()) return "changed() was called after end()";
  }
}

// --------------------------------------------------------------------------------------------- helpers

/** Applies commands as the entries after `after`, and returns the results. Time passes from one to the next. */
function applyAll(machine: StateMachine, commands: readonly Uint8Array[], after = 0): Uint8Array[] {
  return commands.map((command, at) => {
    const place = placeOf(after + at);
    const { due } = machine;
    if (due !== undefined && (due.timeMs <= place.timeMs || due.elapsedMs <= place.elapsedMs)) {
      machine.passTime?.(place);
    }
    return machine.apply(command, { ...place, digest: digestOf(command) });
  });
}

/** Pauses grow by this factor, from a millisecond to some weeks, and then begin anew. So short and long timers ring. */
const PAUSES = { factor: 1.45, count: 60 };

/** Where the command with this number stands in the log, counted from 0, and what time it is there. */
function placeOf(number: number): EntryPlace {
  const { factor, count } = PAUSES;
  const pausedMs = Math.floor(Math.floor(number / count) * factor ** count + factor ** (number % count));
  const index = 3 * number + 1;
  return { index, timeMs: 1_000 * index + pausedMs, elapsedMs: 10 * index + pausedMs };
}

/** What can be seen of a state. */
interface SeenState {
  readonly pages: number;
  readonly digest: number;
  readonly answers: readonly number[];
}

function stateOf(machine: StateMachine, { questions }: Trial): SeenState {
  const answers = questions.map((question) => digestOfAll(machine.query(question)));
  return { pages: pagesOf(machine), digest: machine.digest >>> 0, answers };
}

function differenceOf(a: SeenState, b: SeenState, when: string): string | undefined {
  if (a.answers.join() !== b.answers.join()) return `${when} it gave other answers`;
  if (a.pages !== b.pages) return `${when} it captured other pages`;
  return a.digest === b.digest ? undefined : `${when} it had another digest`;
}

function pagesOf(machine: StateMachine): number {
  return digestOfAll(machine.capture());
}

/** One number for pieces of bytes, their lengths included. */
function digestOfAll(pieces: Iterable<Uint8Array>): number {
  const numbers = [...pieces].flatMap((piece) => [piece.length, digestOf(piece)]);
  return digestOf(new Uint8Array(Float64Array.from(numbers).buffer));
}

function restOf(walk: Iterator<Uint8Array>): Uint8Array[] {
  const rest: Uint8Array[] = [];
  for (let one = walk.next(); one.done !== true; one = walk.next()) rest.push(one.value);
  return rest;
}

const MAX_SHOWN_BYTES = 32;

function shown(bytes: Uint8Array = new Uint8Array()): string {
  if (bytes.length === 0) return "no bytes";
  const cut = bytes.length > MAX_SHOWN_BYTES ? `… (${bytes.length} B)` : "";
  return `0x${bytes.subarray(0, MAX_SHOWN_BYTES).toHex()}${cut}`;
}
