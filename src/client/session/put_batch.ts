/**
 * Puts of one turn that travel in one frame. Client and leader then pay once for the envelope, the checksum, the time
 * limit and the answer.
 *
 * A group has one attempt, at the known leader. Whatever is not done by it goes on as a single put with the same sequence.
 * So retries, redirects and errors exist once, and know nothing of groups.
 *
 * @module
 */
import {
  MAX_PUT_BYTES_AT_ONCE,
  MAX_PUTS_AT_ONCE,
  type PutManyRequest,
  type PutRequest,
} from "../../../packraft/mod.ts";
import type { CallLimits } from "../routing/call_limits.ts";
import type { Outcome } from "../transport/connection.ts";

export class PutGroup<User> {
  readonly limits: CallLimits;
  readonly #first: PutRequest;
  readonly #puts: PutRequest[];
  readonly #users: User[];
  #bytes: number;

  constructor(put: PutRequest, limits: CallLimits, user: User) {
    this.limits = limits;
    this.#first = put;
    this.#puts = [put];
    this.#users = [user];
    this.#bytes = put.key.length + put.value.length;
  }

  get size(): number {
    return this.#puts.length;
  }

  get request(): PutManyRequest {
    const { clientId, sequence, answeredUpTo } = this.#first;
    return { type: "PutManyRequest", clientId, sequence, answeredUpTo, pairs: this.#puts };
  }

  /** Adds a put if it is the next of the same session, has the same limits, and fits. Returns whether it did. */
  add(put: PutRequest, limits: CallLimits, user: User): boolean {
    const bytes = this.#bytes + put.key.length + put.value.length;
    const isNext = put.clientId === this.#first.clientId && put.sequence === this.#first.sequence + this.size;
    const fits = this.size < MAX_PUTS_AT_ONCE && bytes <= MAX_PUT_BYTES_AT_ONCE;
    if (!isNext || !fits || limits !== this.limits) return false;
    this.#puts.push(put);
    this.#users.push(user);
    this.#bytes = bytes;
    return true;
  }

  forEach(visit: (put: PutRequest, user: User, place: number) => void): void {
    this.#puts.forEach((put, place) => visit(put, this.#users[place] as User, place));
  }

  /** What the outcome of the group means for one put. Undefined if nothing was done for it, and it has to ask why. */
  outcomeAt(place: number, outcome: Outcome): Outcome | undefined {
    if (outcome.kind !== "answered") return outcome;
    const response = outcome.responses[0];
    if (response?.type === "PutManyResponse" && response.indexes.length === this.size) {
      const index = response.indexes[place] ?? 0;
      return index === 0 ? undefined : { kind: "answered", responses: [{ type: "PutResponse", index }] };
    }
    // One key that is forbidden must not make the other puts fail.
    if (response?.type === "ErrorResponse") return response.code === "forbidden" ? undefined : outcome;
    if (response?.type === "RedirectResponse") return outcome;
    return { kind: "unanswered", reason: `it answered with a ${response?.type} that does not fit` };
  }
}
