/**
 * `atomic_write`: a transaction that applies its mutations if all its checks pass.
 *
 * @module
 */
import {
  type Atomic,
  type AtomicResult,
  DEFAULT_QUEUE,
  type Mutation as StoreMutation,
} from "../../../packraft/mod.ts";
import { createEnqueue, REJECTION_MESSAGES, RequestError, versionToCheck } from "../../calls/mod.ts";
import type { StoreCalls } from "../../calls/mod.ts";
import type { ChargeBytes } from "../http/limits/body_reader.ts";
import { badRequest, type HttpError } from "../../net/http/mod.ts";
import { type Check, type Enqueue, type Mutation, MutationType, ValueEncoding } from "./datapath_pb.ts";
import { checkWrite, type WriteMessage } from "./limits.ts";
import { decodeWrite, encodeCheckFailure, encodeWriteSuccess } from "./messages.ts";
import { toStoredValue } from "./values.ts";

const VERSIONSTAMP_BYTES = 10;

const EMPTY = new Uint8Array(0);
/**
 * Memory per decoded check or mutation, measured for a sum with both bounds. Encoded, it can be just 7 bytes.
 */
const DECODED_ITEM_BYTES = 640;

const KINDS: { readonly [type: number]: StoreMutation["kind"] | undefined } = {
  [MutationType.M_SET]: "set",
  [MutationType.M_DELETE]: "delete",
  [MutationType.M_SUM]: "sum",
  [MutationType.M_MAX]: "max",
  [MutationType.M_MIN]: "min",
  [MutationType.M_SET_SUFFIX_VERSIONSTAMPED_KEY]: "setVersionstamped",
};

export async function handleWrite(
  store: StoreCalls,
  database: string,
  body: Uint8Array,
  chargeBytes: ChargeBytes,
): Promise<Uint8Array<ArrayBuffer>> {
  // Do not bind the decoded message to a variable: it would be retained while the write waits for a leader.
  const atomic = toAtomic(database, checkWrite(decodeWrite(body)));
  // Charge the body's size a second time, because the command sent to the leader copies all keys and values.
  chargeBytes(body.length + (atomic.checks.length + atomic.mutations.length) * DECODED_ITEM_BYTES);
  const { version, result } = await store.write(atomic);
  if (result.status === "rejected") throw toMutationError(result, atomic);
  if (result.status === "done") return encodeWriteSuccess(version);
  result.status satisfies "checkFailed";
  return encodeCheckFailure(result.failed.map(({ check }) => check));
}

function toAtomic(database: string, { checks, mutations, enqueues }: WriteMessage): Atomic {
  return {
    database,
    checks: checks.map(toStoreCheck),
    mutations: [
      ...mutations.map(toStoreMutation),
      ...enqueues.map((enqueue) => toStoreEnqueue(database, enqueue)),
    ],
  };
}

function toStoreEnqueue(database: string, enqueue: Enqueue): StoreMutation {
  const { payload, deadlineMs, keysIfUndelivered, backoffSchedule } = enqueue;
  // An empty backoff schedule selects the default, because protobuf cannot distinguish empty from absent.
  const options = {
    keysIfUndelivered,
    backoffScheduleMs: backoffSchedule.length > 0 ? backoffSchedule : undefined,
  };
  try {
    return {
      ...createEnqueue(
        database,
        DEFAULT_QUEUE,
        toStoredValue({ data: payload, encoding: ValueEncoding.VE_V8 }),
        options,
      ),
      expiresAtMs: Math.min(Math.max(0, Number(deadlineMs)), Number.MAX_SAFE_INTEGER),
    };
  } catch (error) {
    throw error instanceof RequestError ? badRequest(`invalid enqueue: ${error.message}`) : error;
  }
}

function toStoreCheck({ key, versionstamp }: Check): Atomic["checks"][number] {
  const version = parseCheckVersion(versionstamp);
  if (version === undefined) {
    throw badRequest(
      `Invalid check: versionstamp must be 10 bytes or empty, got ${versionstamp.length} bytes`,
    );
  }
  return { key, version };
}

function toStoreMutation(mutation: Mutation): StoreMutation {
  const { key, mutationType, value, sumMin, sumMax, sumClamp } = mutation;
  const kind = KINDS[mutationType];
  if (kind === undefined) {
    throw badRequest(`unknown mutation type ${mutationType}; expected 1 to 5, or 9`);
  }
  const isSet = kind === "set" || kind === "setVersionstamped";
  if (value === undefined && kind !== "delete") throw badRequest(`a mutation of type ${kind} has no value`);
  const hasValue = value !== undefined && kind !== "delete";
  return {
    kind,
    key,
    before: EMPTY,
    ...(hasValue ? toStoredValue(value) : { value: EMPTY, encoding: "bytes" }),
    expiresAtMs: isSet ? parseExpiry(mutation) : 0,
    ttlMs: 0,
    lease: 0,
    sumMin,
    sumMax,
    sumClamp,
  };
}

/** Returns the expiry time, or 0 for no expiry, which clients send as 0 or −1. */
function parseExpiry({ expireAtMs }: Mutation): number {
  if (expireAtMs === 0n || expireAtMs === -1n) return 0;
  if (expireAtMs < 0n) {
    throw badRequest(`expire_at_ms must be a time after 1970, or 0 for no expiry, got ${expireAtMs}`);
  }
  return Number(expireAtMs > BigInt(Number.MAX_SAFE_INTEGER) ? 0n : expireAtMs);
}

/**
 * Converts the store's rejection of a mutation to an HTTP error. It uses Deno KV's error messages where they
 * exist, because applications match on them.
 */
function toMutationError({ rejection, mutation }: AtomicResult, { mutations }: Atomic): HttpError {
  const kind = mutations[mutation]?.kind ?? "sum";
  switch (rejection) {
    case "notU64":
      return badRequest(`Failed to perform '${kind}' mutation on a non-U64 value in the database`);
    case "operandNotU64":
      return badRequest(`Failed to perform '${kind}' mutation on a non-U64 operand`);
    case "mixedNumbers":
      return badRequest(
        "Cannot sum different numeric types: the operand does not match the value in the database",
      );
    case "unsupportedValue":
      return badRequest("unsupported value type");
    case "outOfRange":
      return badRequest("The result of a Sum operation would exceed its range limit");
    case "keyTooLong":
      return badRequest("Key too large for write (max 2048 bytes)");
    case "tooManyDatabases":
      return badRequest(REJECTION_MESSAGES.tooManyDatabases);
    default:
      return badRequest(`mutation ${mutation} was rejected (${rejection}); request not applied`);
  }
}

/**
 * Parses a check's versionstamp: an 8-byte big-endian version followed by two zero bytes. Returns 0 for empty
 * input (the key must not exist), and undefined for malformed input.
 */
function parseCheckVersion(versionstamp: Uint8Array): number | undefined {
  if (versionstamp.length === 0) return 0;
  if (versionstamp.length !== VERSIONSTAMP_BYTES) return undefined;
  return versionToCheck(versionstamp.toHex());
}
