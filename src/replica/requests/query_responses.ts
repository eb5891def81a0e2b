/**
 * What a state machine answers to a question in bytes, on its way to a client.
 *
 * @module
 */
import type { ClientResponse } from "../../../packraft/mod.ts";
import {
  checkedLength,
  inPages,
  MAX_SHORT_ANSWER_BYTES,
  PAUSE,
  type Seen,
  shownKind,
  type StateMachine,
} from "../../state_machine/mod.ts";
import { refusedByMachine } from "./responses.ts";

/** An array if the machine had short answers ready, else responses that are made as they are taken. */
export function answersTo(
  question: Uint8Array,
  machine: StateMachine,
  seen: () => Seen,
): Iterable<ClientResponse> {
  try {
    const answers = askedOf(machine, question);
    if (!Array.isArray(answers)) return answerPages(() => answers, seen);
    const sizeBytes = answers.reduce((sum, answer) => sum + (bytesOf(answer) ?? 0), 0);
    // Long answers that the machine has made at once are dropped, and made anew when there is room.
    if (sizeBytes > MAX_SHORT_ANSWER_BYTES) return askedAgain(question, machine, seen);
    return [...answerPages(() => answers, seen)];
  } catch (error) {
    return [refusedByMachine(error)];
  }
}

/** Not a closure in `answersTo`: that would share its scope with the other ones, and keep the dropped answers. */
function askedAgain(
  question: Uint8Array,
  machine: StateMachine,
  seen: () => Seen,
): Generator<ClientResponse> {
  return answerPages(() => {
    const answers = askedOf(machine, question);
    return Array.isArray(answers) ? popped(answers.toReversed()) : answers;
  }, seen);
}

/** Empties an array from its end, so that what has been sent can be collected. */
function* popped(answers: Uint8Array[]): Generator<Uint8Array> {
  while (answers.length > 0) yield answers.pop() as Uint8Array;
}

/** The machine is asked when the first page is taken: the age that comes with the answers has to be of that moment. */
function answerPages(items: () => Iterable<Uint8Array>, seen: () => Seen): Generator<ClientResponse> {
  let moment: Seen | undefined;
  return inPages<Uint8Array, ClientResponse>({
    items,
    bytesOf,
    pageOf: (answers, more) => ({ type: "QueryResponse", more, ...(moment ??= seen()), answers }),
    failed: refusedByMachine,
  });
}

/** What a machine gives may be anything. Bytes alone can be walked too, but hold numbers. */
function askedOf(machine: StateMachine, question: Uint8Array): Iterable<Uint8Array> {
  const answers = machine.query(question);
  const isBare = answers instanceof Uint8Array;
  if (!isBare && typeof answers?.[Symbol.iterator] === "function") return answers;
  const given = isBare ? "bytes alone" : shownKind(answers);
  throw new TypeError(`the state machine gave ${given} for a question; give an array of Uint8Array, at once`);
}

/** Undefined for a pause. */
function bytesOf(answer: Uint8Array): number | undefined {
  return answer === PAUSE ? undefined : checkedLength(answer, "an answer of the state machine");
}
