/**
 * What the contract of a state machine says, as trials: each returns what is wrong, if anything is.
 *
 * @module
 */
import {
  MAX_ANSWER_BYTES,
  MAX_MACHINE_NAME_BYTES,
  MAX_PAGE_BYTES,
  MAX_QUESTION_BYTES,
  MAX_RESULT_BYTES,
} from "../../../packraft/mod.ts";
import { digestOf, shownKind, type Subscription } from "../mod.ts";
import { inAnotherWorld } from "./altered_environment.ts";
import { differenceOf, digestOfAll, pagesOf, shown, stateOf, type Trial } from "./check_context.ts";
import { movingAnswers, movingCapture, overlappingReaders, queryAcrossRestore } from "./isolation_rules.ts";
import type { MachineHost } from "./machine_host.ts";
import { changesCommand, ignoresOffset, keepsCommand, sharedAnswer } from "./memory_rules.ts";

/** Something happens before each run of so many commands. Before each command it would make the check slow. */
const RUN_COMMANDS = 16;

export interface MachineRule {
  /** What it is that must hold. */
  readonly rule: string;
  readonly problemOf: (trial: Trial) => string | undefined;
}

/** The rules that only call `apply()`, and are cheap enough for many more histories. */
export const APPLY_RULES: readonly MachineRule[] = [{
  rule: "no bytes make apply() throw, and no time passTime()",
  problemOf: whatApplyThrows,
}, { rule: `a result has at most ${MAX_RESULT_BYTES} B, in a Uint8Array`, problemOf: wrongResult }];

/** In the best order for mending them. */
export const MACHINE_RULES: readonly MachineRule[] = [
  { rule: `name is a text of 1 to ${MAX_MACHINE_NAME_BYTES} B`, problemOf: wrongName },
  {
    rule: "commands, questions and pages are read from their byteOffset, and only to their length",
    problemOf: ignoresOffset,
  },
  ...APPLY_RULES,
  { rule: "pages have 1 B to 2 MiB, and answers at most 1 MiB, each in a Uint8Array", problemOf: wrongPiece },
  { rule: "each answer has memory of its own", problemOf: sharedAnswer },
  { rule: "the bytes of a command are not changed", problemOf: changesCommand },
  {
    rule: "the same commands make the same state and have the same results, at any time and with any luck",
    problemOf: dependsOnWorld,
  },
  { rule: "a result stays as it was given", problemOf: changedResult },
  { rule: "the bytes of a command are read while it is applied, and not kept", problemOf: keepsCommand },
  { rule: "digest is equal where states are equal, and different where they differ", problemOf: wrongDigest },
  { rule: "sizeBytes is about what capture() gives", problemOf: wrongSize },
  {
    rule: "capture() gives the state at the moment at which its first page was taken",
    problemOf: movingCapture,
  },
  { rule: "restore() brings back all that was captured, and nothing else", problemOf: badRestore },
  { rule: "restore() without pages brings back the beginning", problemOf: badBeginning },
  { rule: "query() answers from the moment at which its first answer was taken", problemOf: movingAnswers },
  { rule: "queries and captures that overlap show each its own moment", problemOf: overlappingReaders },
  { rule: "a query outlasts restore(), and its end changes nothing", problemOf: queryAcrossRestore },
  { rule: "prepare() changes nothing, whatever the commands", problemOf: changingPreparation },
  { rule: "levelOf() gives a whole number from 0, or Infinity, for any bytes", problemOf: noLevel },
  {
    rule: "levelOf() goes by the bytes alone, and a command that it does not know changes nothing",
    problemOf: wrongLevel,
  },
  { rule: "query() changes nothing, whatever the question", problemOf: changingQuestion },
  { rule: "subscribe() changes nothing, whatever the question", problemOf: changingSubscription },
  {
    rule: "subscribe() tells all that happens, once, in Uint8Arrays, and says when there is something",
    problemOf: badSubscription,
  },
  { rule: "results and states do not depend on what one node alone is asked", problemOf: localTrace },
  { rule: "restore() brings back what is due", problemOf: lostTimer },
  { rule: "subscribers do not disturb each other", problemOf: disturbedSubscriber },
];

// ------------------------------------------------------------------------------------------- the rules

function wrongName({ make }: Trial): string | undefined {
  const { name } = make().machine;
  if (typeof name !== "string") return `it was ${shownKind(name)}`;
  if (!name.isWellFormed()) return "it had half of a surrogate pair, which UTF-8 cannot hold";
  const { length } = new TextEncoder().encode(name);
  return length >= 1 && length <= MAX_MACHINE_NAME_BYTES ? undefined : `it had ${length} B`;
}

function whatApplyThrows({ make, commands }: Trial): string | undefined {
  const host = make();
  for (const command of commands) {
    try {
      host.apply(command);
    } catch (error) {
      return `${shown(command)}, or the time that passed before it, made it throw: ${error}`;
    }
  }
}

function wrongResult({ make, commands }: Trial): string | undefined {
  for (const [at, result] of make().applyAll(commands).entries()) {
    if (!(result instanceof Uint8Array)) return `for ${shown(commands[at])} it gave ${shownKind(result)}`;
    if (result.length > MAX_RESULT_BYTES) {
      return `the result of ${shown(commands[at])} had ${result.length} B`;
    }
  }
}

function wrongPiece({ make, commands, questions }: Trial): string | undefined {
  const host = make();
  host.applyAll(commands);
  for (const page of host.machine.capture()) {
    if (!(page instanceof Uint8Array)) return `capture() gave ${shownKind(page)} as a page`;
    if (page.length < 1 || page.length > MAX_PAGE_BYTES) return `there was a page of ${page.length} B`;
  }
  for (const answer of questions.flatMap((question) => [...host.query(question)])) {
    if (!(answer instanceof Uint8Array)) return `query() gave ${shownKind(answer)} as an answer`;
    if (answer.length > MAX_ANSWER_BYTES) return `there was an answer of ${answer.length} B`;
  }
}

function dependsOnWorld(trial: Trial): string | undefined {
  const live = () => {
    const host = trial.make();
    const results = host.applyAll(trial.commands).map(digestOf);
    return { results, state: stateOf(host, trial) };
  };
  const [first, second] = [live(), inAnotherWorld(live)];
  const at = first.results.findIndex((result, place) => result !== second.results[place]);
  if (at >= 0) return `the result of ${shown(trial.commands[at])} was different in a second run`;
  return differenceOf(first.state, second.state, "in a second run");
}

function changedResult({ make, commands }: Trial): string | undefined {
  const host = make();
  const kept: { readonly result: Uint8Array; readonly digest: number }[] = [];
  for (const command of commands) {
    const result = host.apply(command);
    kept.push({ result, digest: digestOf(result) });
  }
  const changed = kept.findIndex(({ result, digest }) => digestOf(result) !== digest);
  return changed < 0
    ? undefined
    : `the result of ${shown(commands[changed])} changed when later commands were applied`;
}

function wrongDigest({ make, commands }: Trial): string | undefined {
  const host = make();
  const statesByDigest = new Map([[host.machine.digest >>> 0, pagesOf(host)]]);
  const digestsByState = new Map([[pagesOf(host), host.machine.digest >>> 0]]);
  for (const command of commands) {
    host.apply(command);
    const [digest, state] = [host.machine.digest >>> 0, pagesOf(host)];
    if ((statesByDigest.get(digest) ?? state) !== state) {
      return `after ${shown(command)} the digest was that of an earlier, different state`;
    }
    if ((digestsByState.get(state) ?? digest) !== digest) {
      return `after ${shown(command)} the pages were those of an earlier state, but the digest was different`;
    }
    statesByDigest.set(digest, state);
    digestsByState.set(state, digest);
  }
}

/** A difference of this size does not matter. */
const SMALL_BYTES = 64 * 1024;

function wrongSize({ make, commands }: Trial): string | undefined {
  const host = make();
  host.applyAll(commands);
  const { sizeBytes } = host.machine;
  const captured = [...host.machine.capture()].reduce((sum, { length }) => sum + length, 0);
  const isNear = sizeBytes >= 0 && 4 * sizeBytes + SMALL_BYTES >= captured &&
    sizeBytes <= 4 * captured + SMALL_BYTES;
  return isNear ? undefined : `it was ${sizeBytes}, and ${captured} B were captured`;
}

function badRestore(trial: Trial): string | undefined {
  const { make, commands } = trial;
  const [host, copy] = [make(), make()];
  const half = commands.length >>> 1;
  host.applyAll(commands.slice(0, half));
  copy.applyAll(commands.toReversed()); // all of which has to go
  const hint = "the pages are no array, and can be walked only once";
  if (!copy.restore(host.machine.capture(), half)) return `it did not take all pages (${hint})`;
  const difference = differenceOf(stateOf(host, trial), stateOf(copy, trial), "after restore()");
  if (difference !== undefined) return `${difference} (does it restore all fields? And ${hint})`;
  const [own, copied] = [host, copy].map((one) => one.applyAll(commands.slice(half)).map(digestOf));
  if (own?.join() !== copied?.join()) return "after restore() the same commands had different results";
  return differenceOf(stateOf(host, trial), stateOf(copy, trial), "after restore() and the same commands");
}

/** No command follows, because one might set the timer again. */
function lostTimer({ make, commands }: Trial): string | undefined {
  // Also right after the first timer is set: later pauses are so long that a short one is seldom running.
  const scout = make();
  const firstDue = 1 + commands.findIndex((command) => {
    scout.apply(command);
    const { timeMs = Infinity, elapsedMs = Infinity } = scout.machine.due ?? {};
    return Math.min(timeMs, elapsedMs) < Infinity;
  });
  if (firstDue === 0) return undefined;
  for (const appliedCount of [firstDue, commands.length >>> 1]) {
    const [host, copy] = [make(), make()];
    host.applyAll(commands.slice(0, appliedCount));
    copy.restore(host.machine.capture(), appliedCount);
    for (let count = appliedCount; count < commands.length; count++) {
      for (const one of [host, copy]) one.wait();
      if (host.machine.digest >>> 0 === copy.machine.digest >>> 0) continue;
      return "when only time passed after restore(), its digest was different; set due from the pages";
    }
  }
}

function badBeginning(trial: Trial): string | undefined {
  const { make, commands } = trial;
  const beginning = stateOf(make(), trial);
  const host = make();
  host.applyAll(commands);
  const pages = [...host.machine.capture()];
  host.restore([], 0);
  const difference = differenceOf(beginning, stateOf(host, trial), "after restore([])");
  if (difference !== undefined) return difference;
  try {
    host.restore(breakingOff(pages), commands.length);
  } catch {
    // The pages threw, as they were meant to.
  }
  host.reset();
  return differenceOf(beginning, stateOf(host, trial), "after a failed restore() and then restore([])");
}

function* breakingOff(pages: readonly Uint8Array[]): Generator<Uint8Array> {
  yield* pages.slice(0, -1);
  throw new Error("the disk failed");
}

function changingPreparation(trial: Trial): string | undefined {
  const { make, commands } = trial;
  const host = make();
  const half = commands.length >>> 1;
  host.applyAll(commands.slice(0, half));
  const before = stateOf(host, trial);
  host.prepare(commands);
  return differenceOf(before, stateOf(host, trial), "after prepare()");
}

function noLevel({ make, commands }: Trial): string | undefined {
  const host = make();
  for (const command of commands) {
    try {
      const level = host.levelOf(command);
      if (level === Infinity || (Number.isInteger(level) && level >= 0)) continue;
      return `for ${shown(command)} it gave ${typeof level === "number" ? level : shownKind(level)}`;
    } catch (error) {
      return `it threw at ${shown(command)}: ${error}`;
    }
  }
}

function wrongLevel({ make, commands }: Trial): string | undefined {
  const [host, untouched] = [make(), make()];
  for (const command of commands) {
    const level = host.levelOf(command);
    if (level !== untouched.levelOf(command)) return `the level of ${shown(command)} depended on the state`;
    if (level !== Infinity) host.apply(command);
    else if (changesState(host, command)) return `${shown(command)} changed the state`;
  }
}

function changesState(host: MachineHost, command: Uint8Array): boolean {
  const before = [host.machine.digest, pagesOf(host)].join();
  host.applyAtOnce(command);
  return [host.machine.digest, pagesOf(host)].join() !== before;
}

function changingQuestion(trial: Trial): string | undefined {
  return changeByAsking(trial, trial.questions, (host, question) => {
    const walk = host.query(question)[Symbol.iterator]();
    if (walk.next().done !== true) walk.return?.();
    for (const _ of host.query(question));
  });
}

function changingSubscription(trial: Trial): string | undefined {
  const { make, commands, watched } = trial;
  const [host, unwatched] = [make(), make()];
  const subscriptions = watched.flatMap((question) => host.subscribe(question, () => {}) ?? []);
  if (subscriptions.length === 0) return undefined;
  for (const one of [host, unwatched]) one.applyAll(commands);
  for (const subscription of subscriptions) newsOf(subscription);
  return differenceOf(stateOf(unwatched, trial), stateOf(host, trial), "with a subscriber") ??
    changeByAsking(trial, watched, (asked, question) => asked.subscribe(question, () => {})?.end());
}

/** Asks the questions, and the commands as well: a client can send any bytes. */
function changeByAsking(
  trial: Trial,
  questions: readonly Uint8Array[],
  ask: (host: MachineHost, question: Uint8Array) => void,
): string | undefined {
  const host = trial.make();
  host.applyAll(trial.commands);
  const before = stateOf(host, trial);
  for (
    const question of [
      ...questions,
      ...trial.commands.map((bytes) => bytes.subarray(0, MAX_QUESTION_BYTES)),
    ]
  ) {
    try {
      ask(host, question);
    } catch {
      // That is how it says that this is not a question.
    }
    const difference = differenceOf(before, stateOf(host, trial), `after the question ${shown(question)}`);
    if (difference !== undefined) return difference;
  }
}

function badSubscription({ make, commands, watched }: Trial): string | undefined {
  for (const question of watched) {
    const [prompt, late] = [make(), make()].map((host) => {
      const subscriber = { host, isCalled: false };
      return Object.assign(subscriber, {
        subscription: host.subscribe(question, () => subscriber.isCalled = true),
      });
    });
    if (prompt?.subscription === undefined || late?.subscription === undefined) return undefined;
    // A node looks once without being called.
    const told = newsOf(prompt.subscription, copyOf);
    for (const command of commands) {
      prompt.isCalled = false;
      prompt.host.apply(command);
      const news = newsOf(prompt.subscription, copyOf);
      told.push(...news);
      const wrong = told.findIndex((one) => !(one instanceof Uint8Array));
      if (wrong >= 0) return `next() gave ${shownKind(told[wrong])} as news; give bytes, or undefined`;
      const long = news.find(({ length }) => length > MAX_ANSWER_BYTES);
      if (long !== undefined) return `there was news of ${long.length} B; give at most 1 MiB`;
      if (news.length > 0 && !prompt.isCalled) {
        const orTime = "passTime" in prompt.host.machine ? ", or after passTime() before it" : "";
        return `there was news after ${shown(command)}${orTime}, and changed() was not called`;
      }
    }
    late.host.applyAll(commands);
    // A machine may end the subscription of a slow reader instead of keeping all news for it.
    if (digestOfAll(told) !== digestOfAll(newsOf(late.subscription)) && late.subscription.isOver !== true) {
      return `two subscribers to ${
        shown(question)
      } got different news: one read after each command, one at the end (has each its own memory?)`;
    }
    late.isCalled = false;
    late.subscription.end();
    late.host.applyAll(commands);
    if (late.isCalled) return "changed() was called after end()";
  }
}

function disturbedSubscriber({ make, commands, watched }: Trial): string | undefined {
  for (const question of watched) {
    const [quiet, busy] = [make(), make()];
    const readers = [quiet, busy, busy].map((host) => {
      const reader = { isCalled: true, told: [] as Uint8Array[] };
      return Object.assign(reader, { subscription: host.subscribe(question, () => reader.isCalled = true) });
    });
    if (readers[0]?.subscription === undefined) return undefined;
    busy.subscribe(question, () => {})?.end();
    // As on a node, each looks once at the beginning, and then when it is called.
    const look = () => {
      for (const reader of readers.filter(({ isCalled }) => isCalled)) {
        reader.isCalled = false;
        if (reader.subscription !== undefined) reader.told.push(...newsOf(reader.subscription, copyOf));
      }
    };
    look();
    for (const command of commands) {
      for (const host of [quiet, busy]) host.apply(command);
      look();
    }
    if (new Set(readers.map(({ told }) => digestOfAll(told))).size === 1) continue;
    return `of three subscribers to ${shown(question)} one left, and another got other news than one alone`;
  }
}

// --------------------------------------------------------------------------------------------- helpers

/** Far more than a trial can cause. Without a limit, a subscription that never runs dry would hang the check. */
const MAX_NEXT_CALLS = 100_000;

/** All that there is to take. It ends with the first that is not bytes: a `null` for "no news" would come for ever. */
function newsOf(subscription: Subscription, keep = (news: Uint8Array) => news): Uint8Array[] {
  const news: Uint8Array[] = [];
  for (let one = subscription.next(), calls = 1; one !== undefined; one = subscription.next(), calls++) {
    if (calls > MAX_NEXT_CALLS) {
      throw new RangeError(
        `next() gave bytes ${MAX_NEXT_CALLS} times in a row; give undefined if there is no news`,
      );
    }
    if (!(one instanceof Uint8Array)) return [...news, one];
    // No bytes are no news: they only say that the machine is still looking.
    if (one.length > 0) news.push(keep(one));
  }
  return news;
}

/** Beside news that was kept as it came, this shows a machine that uses one buffer for all. */
function copyOf(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes); // not slice(): that of a Buffer shares its memory
}

/** `at` is the place of the first command of the run. */
type BeforeRun = (host: MachineHost, at: number) => unknown;

/**
 * The trials of what happens on one node only. Each has its own readers, subscribers and snapshots. If a later command
 * shows a trace of them, that node differs from the others, and stops.
 */
function localTrace(trial: Trial): string | undefined {
  const { make, commands, questions, watched } = trial;
  const live = (beforeRun?: BeforeRun) => {
    const host = make();
    const results = commands.map((command, at) => {
      if (at % RUN_COMMANDS === 0) beforeRun?.(host, at);
      return digestOf(host.apply(command));
    });
    return { results, state: stateOf(host, trial) };
  };
  const doings: Record<string, BeforeRun> = {
    "with subscribers": (host, at) =>
      at === 0 && watched.map((question) => host.subscribe(question, () => {})),
    "with queries in between": (host) => questions.map((question) => [...host.query(question)]),
    "with captures in between": pagesOf,
    // A node prepares a retry too, and only then finds that it was done.
    "with prepare() for a retry that was then not applied": (host, at) =>
      host.prepare([...commands.slice(0, 1), ...commands.slice(at, at + RUN_COMMANDS)]),
  };
  const plain = live();
  for (const [when, beforeRun] of Object.entries(doings)) {
    const { results, state } = live(beforeRun);
    const at = results.findIndex((result, place) => result !== plain.results[place]);
    if (at >= 0) return `${when} the result of ${shown(commands[at])} was different`;
    const difference = differenceOf(plain.state, state, when);
    if (difference !== undefined) return difference;
  }
}
