/**
 * What an outcome key holds, and whose outcome that is.
 *
 * @module
 */
import { type EntryFields, parseJsonValue, quoteKey, RejectedError } from "../../calls/mod.ts";

/** @ignore What JSON keeps as it is. */
type JsonValue = string | number | boolean | null | readonly JsonValue[] | {
  readonly [name: string]: JsonValue;
};

/** The type of a `T` after a round trip through JSON, in which a `Date` becomes a string, for example. */
export type JsonForm<T> = unknown extends T ? T
  : T extends JsonValue | undefined ? T
  : T extends { toJSON(): infer Json } ? JsonForm<Json>
  : T extends bigint | symbol | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | ArrayBufferView ? never
  : T extends readonly unknown[] ? { [Index in keyof T]: JsonItem<T[Index]> }
  : T extends object ? { [Name in keyof T]: JsonForm<T[Name]> }
  : undefined;

/** @ignore In an array, JSON has null for undefined. */
type JsonItem<T> = T extends undefined ? null : JsonForm<T>;

/** What every outcome says about its job. One that was written before 0.5.0 has only the `id`. */
export interface OutcomeFields {
  /** The job's id. */
  readonly id: string;
  /**
   * If transactions have handed the key from job to job, the id of the first. It is all zeros if the outcome
   * began before 0.5.0, which did not record that.
   */
  readonly firstId?: string;
  /** The name of the job's queue. */
  readonly queue?: string;
}

/** How a job has ended. `Result` is what its handlers return. */
export type JobOutcome<Result = unknown> =
  & OutcomeFields
  & {
    /** When it ended, by the cluster's clock, in the format of `Date.toISOString()`. */
    readonly endedAt?: string;
  }
  & (
    | {
      readonly state: "completed";
      /** What the handler returned, or passed to `complete()`, after a round trip through JSON. */
      readonly result?: JsonForm<Result>;
      /** Why the result was left out: it has no JSON form, exceeds 256 KiB, or did not fit in the store. */
      readonly resultError?: string;
    }
    | {
      readonly state: "failed";
      /** The name and message of the last error. */
      readonly error: string;
    }
    | { readonly state: "cancelled" }
  );

/**
 * The value of an outcome key: a {@linkcode JobOutcome}, or `pending` until the job has ended.
 *
 * @example
 * ```ts ignore
 * import type { OutcomeValue } from "@drafty/drafty/client";
 *
 * await client.queue("exports").enqueue("may", { outcome: { key: "exports/may", ttlMs: 60_000 } });
 * console.log((await client.get<OutcomeValue>("exports/may"))?.json().state); // pending
 * ```
 */
export type OutcomeValue<Result = unknown> =
  | JobOutcome<Result>
  | (OutcomeFields & { readonly state: "pending" });

const STATES: readonly unknown[] = ["pending", "completed", "failed", "cancelled"];

/** @throws RejectedError if the key is missing, or holds no outcome */
export function parseOutcome(
  database: string,
  key: Uint8Array,
  fields: EntryFields | undefined,
): OutcomeValue {
  if (fields === undefined) {
    throw new RejectedError(
      `the key ${
        quoteKey(database, key)
      } is missing, deleted or expired; await an enqueue with this outcome key first, or raise its ttlMs`,
      "keyNotFound",
    );
  }
  let cause: unknown;
  try {
    const outcome = fields.encoding === "bytes"
      ? parseJsonValue(database, fields) as OutcomeValue | null
      : null;
    if (typeof outcome?.id === "string" && STATES.includes(outcome.state)) return outcome;
  } catch (error) {
    cause = error;
  }
  const error = new RejectedError(
    `the key ${quoteKey(database, key)} does not hold a job's outcome`,
    "notOutcome",
  );
  throw Object.assign(error, { cause });
}

/**
 * Throws a `RejectedError` unless an outcome is that of the job `id`, or of a job to which it has handed the
 * key.
 *
 * The job took the key when it was enqueued, and ids ascend. Only hand-overs have moved the key since
 * `firstId` took it, so a job from that one on was part of them. An outcome without a `queue` recorded no
 * hand-overs, so it passes.
 */
export function checkOwner(database: string, key: Uint8Array, outcome: OutcomeFields, id: string): void {
  const { firstId = outcome.id } = outcome;
  if (outcome.queue === undefined || (firstId <= id && id <= outcome.id)) return;
  throw new RejectedError(
    `job ${outcome.id} has taken the key ${
      quoteKey(database, key)
    } from job ${id}, whose outcome is therefore ` +
      "unknown; give each job its own key with an outcome prefix, or enqueue a successor together with complete(job)",
    "keyTaken",
  );
}
