/**
 * What a state machine answers to a question in bytes, on its way to a client.
 *
 * @module
 */
import type { ClientResponse } from "../../packraft/mod.ts";
import { MAX_SHORT_ANSWER_BYTES, type Seen, type StateMachine } from "../machine/mod.ts";
import { answerPages, refusedByMachine } from "./responses.ts";

/** An array if the machine had short answers ready, else responses that are made as they are taken. */
export function answersTo(
  question: Uint8Array,
  machine: StateMachine,
  seen: () => Seen,
): Iterable<ClientResponse> {
  try {
    const answers = machine.query(question);
    if (!Array.isArray(answers)) return answersLater(() => answers, seen);
    const sizeBytes = answers.reduce((sum, { length }) => sum + length, 0);
    // Long answers that the machine has made at once are dropped, and made anew when there is room.
    if (sizeBytes > MAX_SHORT_ANSWER_BYTES) return askedAgain(question, machine, seen);
    return [...answerPages(answers, seen())];
  } catch (error) {
    return [refusedByMachine(error)];
  }
}

/** Not a closure in `answersTo`: that would share its scope with the other one, and keep the dropped answers. */
function askedAgain(
  question: Uint8Array,
  machine: StateMachine,
  seen: () => Seen,
): Generator<ClientResponse> {
  return answersLater(() => machine.query(question), seen);
}

/** The machine is asked when the first page is taken: the age that comes with the answers has to be of that moment. */
function* answersLater(answers: () => Iterable<Uint8Array>, seen: () => Seen): Generator<ClientResponse> {
  try {
    yield* answerPages(answers(), seen());
  } catch (error) {
    yield refusedByMachine(error);
  }
}
