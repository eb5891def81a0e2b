/**
 * The object that a handler gets as its job. It shows a delivery, and lets the client's writes find that.
 *
 * @module
 */
import {
  type CallOptions,
  decodeControls,
  decodeKey,
  formatJobId,
  type Key,
  toOptionalDate,
} from "../../../calls/mod.ts";
import type { OutcomeValue } from "../outcomes.ts";
import type { Delivery } from "./delivery.ts";
import type { Job } from "./job.ts";

/** Reads the outcomes of the children of the job `parentId`. */
export type ChildReader = (
  parentId: string,
  keys: readonly Key[],
  options?: CallOptions,
) => Promise<OutcomeValue[]>;

export class ClaimedJob<T> implements Job<T> {
  readonly id: string;
  message = undefined as T;
  readonly tenant: string | undefined;
  readonly group: string | undefined;
  readonly priority: number;
  readonly attempt: number;
  readonly isLastAttempt: boolean;
  readonly #delivery: Delivery<T>;
  readonly #readChildren: ChildReader;

  constructor(delivery: Delivery<T>, readChildren: ChildReader) {
    const { id, deliveries, controls } = delivery.record;
    const { tenant, group, priority } = decodeControls(controls);
    this.id = formatJobId(id);
    this.tenant = tenant;
    this.group = group;
    this.priority = priority;
    this.attempt = deliveries.attempts + 1;
    this.isLastAttempt = delivery.isLastAttempt;
    this.#delivery = delivery;
    this.#readChildren = readChildren;
  }

  static open<T>(job: ClaimedJob<T>): Delivery<T> {
    return job.#delivery;
  }

  get outcomeKey(): Key | undefined {
    const outcome = this.#delivery.record.controls?.outcome;
    return outcome && decodeKey(this.#delivery.owner.queue.keys.database, outcome.key);
  }

  get enqueuedAt(): Date | undefined {
    return toOptionalDate(this.#delivery.record.times?.enqueuedAtMs);
  }

  /** A getter, so that a handler can destructure it as it does `signal`. */
  get getOutcomes(): Job<T>["getOutcomes"] {
    return <Child>(keys: readonly Key[], options?: CallOptions) =>
      this.#readChildren(this.id, keys, options) as Promise<OutcomeValue<Child>[]>;
  }

  get signal(): AbortSignal {
    return this.#delivery.signal;
  }
}
