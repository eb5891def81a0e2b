/**
 * Runtime validation of option objects. Without it, a JavaScript caller's `{ ttl: 10 }` would create a
 * permanent key, and `{ version }` would delete unconditionally.
 *
 * @module
 */
import type { ReadAge } from "./read_results.ts";
import { RequestError } from "./errors.ts";

/**
 * The type that an option's value must have. "any" marks an option whose value is validated where it is used.
 */
type OptionType = "any" | "boolean" | "string" | "function" | "AbortSignal";

/** The options that a call accepts. The compiler keeps a schema in step with its interface. */
export type OptionSchema<Options = Record<string, unknown>> = {
  readonly [Name in keyof Required<Options>]: OptionType;
};

/**
 * Maps option names from other key-value clients to drafty's, for "did you mean" suggestions. These names are
 * too different from drafty's to be matched by spelling.
 */
const SYNONYMS: readonly (readonly [pattern: RegExp, options: readonly string[]])[] = [
  [/^(ttl|expir|[ep]x$|maxage|lease)/, ["ttlMs", "expireIn"]],
  [/^(start|from|gte)/, ["start", "after"]],
  [/^(before|to|lt)$/, ["end"]],
  [/^(since|version)/, ["after", "at", "ifVersion"]],
  [/^(nx|ifnotexists)$/, ["ifAbsent"]],
  [/^(lock|fencing)/, ["fence"]],
  [/^(deadline|wait)/, ["timeoutMs"]],
  [/^(ssl|secure|ca)$/, ["tls"]],
  // As in BullMQ.
  [/^(attempts|backoff)$/, ["backoffScheduleMs"]],
  [/^jobid$/, ["deduplication"]],
];
const CONDITION = /^(if|prev|version|(cas|nx|xx)$)/;

/**
 * Throws a `RequestError` unless `options` is undefined or matches the schema.
 *
 * @param label says which object is meant, such as "tls". A client method's own options need none.
 */
export function validateOptions(options: unknown, schema: OptionSchema, label?: string): void {
  if (options === undefined) return;
  const prefix = label === undefined ? "" : `${label}: `;
  if (!isOptionsObject(options)) {
    throw new RequestError(
      `${prefix}expected an object, got ${describeType(options)}; ${formatValidOptions(schema)}`,
      "invalidOption",
    );
  }
  for (const name in options) {
    if (!Object.hasOwn(schema, name)) {
      const fix = suggestOption(name, Object.keys(schema)) ?? formatValidOptions(schema);
      throw new RequestError(`${prefix}unknown option ${JSON.stringify(name)}; ${fix}`, "unknownOption");
    }
    const type = schema[name];
    const value = options[name];
    if (value === undefined || type === "any") continue;
    if (type === (isSignal(value) ? "AbortSignal" : typeof value)) continue;
    throw new RequestError(
      `${prefix}option "${name}" must be of type ${type}, got ${describeType(value)}`,
      "invalidOption",
    );
  }
}

/** Returns advice for an unknown option, or undefined if it resembles nothing. */
export function suggestOption(name: string, known: readonly string[]): string | undefined {
  const given = name.toLowerCase().replaceAll(/[-_]/g, "");
  if (/revision|^rev$/.test(given) && !known.some((option) => /revision/i.test(option))) {
    const option = known.find((option) => option === "at" || option === "after");
    return option
      ? `use { ${option}: { revision } }`
      : "only get(), list(), count() and watch() take a revision";
  }
  if (name === "fence") {
    return "only a Client's put(), delete(), deleteRange(), update(), increment(), touch(), " +
      "queue().enqueue() and atomic().commit() take a fence";
  }
  if ((name === "outcome" || name === "after") && known.includes("keysIfUndelivered")) {
    return "only a Client's queue().enqueue() and atomic().enqueue() take it";
  }
  const synonyms = SYNONYMS.flatMap(([pattern, options]) => pattern.test(given) ? options : []);
  // Never suggest "insecure" for a misspelled option, since it turns off a safeguard.
  const candidates = known.filter((option) => option !== "insecure");
  const match = candidates.find((option) => isSimilar(given, option.toLowerCase())) ??
    synonyms.find((option) => known.includes(option));
  if (match !== undefined) return `did you mean "${match}"?`;
  return CONDITION.test(given) ? "for a conditional write, use atomic().check()" : undefined;
}

/** The type or class of a value. Never the value itself, which may be a secret. */
export function describeType(value: unknown): string {
  if (value === null) return "null";
  if (value instanceof Promise) return "Promise (missing await?)";
  return typeof value === "object" ? value.constructor?.name ?? "object" : typeof value;
}

/**
 * Whether the value is an `AbortSignal`. Checks the shape, because a signal from another realm (a test
 * runner's sandbox) fails `instanceof`.
 */
export function isSignal(value: unknown): value is AbortSignal {
  const signal = value as AbortSignal | undefined;
  return typeof signal?.addEventListener === "function" && typeof signal.aborted === "boolean";
}

/**
 * Whether the value can be an options object: a plain object, or a class instance with enumerable keys. A
 * Promise, a Date or an instance with only private fields has no keys, and must not pass for `{}`.
 */
function isOptionsObject(value: unknown): value is Record<string, unknown> {
  if (Object.prototype.toString.call(value) !== "[object Object]") return false;
  const prototype = Object.getPrototypeOf(value);
  const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null;
  return isPlain || Object.keys(value as object).length > 0;
}

function formatValidOptions(schema: OptionSchema): string {
  const names = Object.keys(schema);
  return names.length === 0 ? "this call takes no options" : `valid options: ${names.join(", ")}`;
}

/** Whether one name contains the other, or they differ by one edit or one swap of adjacent letters. */
function isSimilar(a: string, b: string): boolean {
  if (Math.min(a.length, b.length) >= 3 && (a.includes(b) || b.includes(a))) return true;
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  const x = a.slice(at);
  const y = b.slice(at);
  return x.slice(1) === y.slice(1) || x.slice(1) === y || x === y.slice(1) ||
    x.charAt(1) + x.charAt(0) + x.slice(2) === y;
}

/** The options of a single call. */
export interface CallOptions {
  /** The timeout for this call, including retries. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /** Aborts the call, which rejects with the signal's reason. A write already sent may still take effect. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of a write. */
export interface WriteOptions extends CallOptions {
  /**
   * A `Lock` that this client has acquired. The cluster applies the write only while that lock is held, so a
   * former holder cannot overwrite its successor's data. Otherwise the lock's `signal` is aborted, and the
   * call throws a `RejectedError` with the reason "lockNotHeld". `undefined` is a `RequestError`.
   *
   * Or the `Job` of one of this client's handlers, in the same database. The cluster applies the write only
   * while that delivery holds its claim. Otherwise `job.signal` is aborted, and the call throws a
   * `ClaimLostError`.
   *
   * @example
   * ```ts ignore
   * await using lock = await client.lock("report");
   * await client.put("report/status", "running", { fence: lock });
   * ```
   */
  readonly fence?:
    | { readonly fencingToken: string; readonly isHeld: boolean; release(): unknown }
    | JobHandle;
}

/** The `Job` that `listen()` passes to a handler. A copy of it will not do. */
export type JobHandle<Result = unknown> =
  & { readonly id: string; readonly attempt: number; readonly signal: AbortSignal }
  & HasResult<Result>;

/** Carries the type of a queue's results to the calls that check or return one. */
export interface HasResult<Result> {
  /** For the type checker only. It is never set. */
  readonly "~result"?: Result;
}

/** The options of a read. */
export interface ReadOptions extends CallOptions {
  /** Reads a node's local state, which works without a quorum but may miss recent writes. */
  readonly stale?: boolean | undefined;
  /** Called for each response with how current it is, which is useful with `stale`. */
  readonly onAge?: ((age: ReadAge) => void) | undefined;
}

export const CALL_OPTIONS: OptionSchema<CallOptions> = { timeoutMs: "any", signal: "AbortSignal" };
export const WRITE_OPTIONS: OptionSchema<WriteOptions> = { ...CALL_OPTIONS, fence: "any" };

/**
 * Whether the options have a `fence` property. This is also true for `fence: undefined`, so that a failed
 * `tryLock()` cannot turn into an unfenced write.
 */
export function isFenced(options: WriteOptions | undefined): options is WriteOptions {
  return options !== undefined && "fence" in options;
}

/**
 * Returns only `timeoutMs` and `signal`, without the options that are specific to one method, so that the
 * result can be passed to the layer below.
 */
export function pickCallOptions({ timeoutMs, signal }: CallOptions = {}): CallOptions {
  return { timeoutMs, signal };
}

export function pickWriteOptions(options: WriteOptions | undefined): WriteOptions {
  const picked = pickCallOptions(options);
  return isFenced(options) ? { ...picked, fence: options.fence } : picked;
}

export function pickReadOptions({ timeoutMs, signal, stale, onAge }: ReadOptions): ReadOptions {
  return { timeoutMs, signal, stale, onAge };
}

export function checkInteger(name: string, value: number, min: number, max = Number.MAX_SAFE_INTEGER): void {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return;
  throw new RequestError(`${name} must be an integer from ${min} to ${max}, got ${formatValue(value)}`);
}

/**
 * Rounds a number up to an integer, since a TTL with jitter is rarely one. Anything but a number is returned
 * unchanged, for the caller's validation to reject.
 */
export function roundUp(value: number): number {
  return typeof value === "number" ? Math.ceil(value) : value;
}

/** Formats a value as it is written in code, to distinguish "1" and 1n from 1. */
export function formatValue(value: unknown): string {
  if (typeof value === "bigint") return `${value}n`;
  return typeof value === "string" ? JSON.stringify(value) : String(value);
}

/** An object other than an array. */
export function isRecord(value: unknown): boolean {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Describes a value for error messages: "a number", "an array", "null". */
export function describeKind(value: unknown): string {
  if (value === undefined || value === null) return `${value}`;
  const kind = Array.isArray(value) ? "array" : typeof value;
  return `${/^[aeiou]/.test(kind) ? "an" : "a"} ${kind}`;
}
