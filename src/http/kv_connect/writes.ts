/**
 * `atomic_write`: checks, and the changes that are made if all checks hold.
 *
 * @module
 */
import type { Atomic, AtomicResult, Mutation as StoreMutation } from "../../../packraft/mod.ts";
import { versionToCheck } from "../../client/mod.ts";
import type { CountMore } from "../limits/bodies.ts";
import type { Refusal } from "../http_error.ts";
import { type Check, type Mutation, MutationType } from "./datapath_pb.ts";
import { checkWrite, type WriteMessage } from "./limits.ts";
import { decodedWrite, encodeCheckFailure, encodeWriteSuccess } from "./messages.ts";
import { badRequest } from "./rejections.ts";
import type { ConnectStore } from "./store.ts";
import { storedValueOf } from "./values.ts";

const VERSIONSTAMP_BYTES = 10;

const EMPTY = new Uint8Array(0);
/** What a decoded check or mutation takes, measured with a sum that has both bounds. In a body it may have 7 bytes. */
const PART_BYTES = 640;

const KINDS: { readonly [type: number]: StoreMutation["kind"] | undefined } = {
  [MutationType.M_SET]: "set",
  [MutationType.M_DELETE]: "delete",
  [MutationType.M_SUM]: "sum",
  [MutationType.M_MAX]: "max",
  [MutationType.M_MIN]: "min",
  [MutationType.M_SET_SUFFIX_VERSIONSTAMPED_KEY]: "setVersionstamped",
};

/** Answers an `atomic_write` with this body. */
export async function answerWrite(
  store: ConnectStore,
  space: string,
  body: Uint8Array,
  countMore: CountMore,
): Promise<Uint8Array<ArrayBuffer>> {
  // The message has no name here: it would be kept while the write waits for a leader.
  const atomic = atomicOf(space, checkWrite(decodedWrite(body)));
  // The command for the leader is a copy of all keys and values.
  countMore(body.length + (atomic.checks.length + atomic.mutations.length) * PART_BYTES);
  const { version, result } = await store.write(atomic);
  if (result.status === "refused") throw refusalOf(result, atomic);
  return result.status === "done"
    ? encodeWriteSuccess(version)
    : encodeCheckFailure(result.failed.map(({ check }) => check));
}

function atomicOf(space: string, { checks, mutations }: WriteMessage): Atomic {
  return { space, checks: checks.map(storeCheckOf), mutations: mutations.map(storeMutationOf) };
}

function storeCheckOf({ key, versionstamp }: Check): Atomic["checks"][number] {
  const version = checkedVersionOf(versionstamp);
  if (version === undefined) {
    throw badRequest(`Invalid check: a versionstamp has ${versionstamp.length} bytes; give 10, or none`);
  }
  return { key, version };
}

function storeMutationOf(mutation: Mutation): StoreMutation {
  const { key, mutationType, value, sumMin, sumMax, sumClamp } = mutation;
  const kind = KINDS[mutationType];
  if (kind === undefined) {
    throw badRequest(`a mutation has type ${mutationType}, which is not known here; known are 1 to 5, and 9`);
  }
  const isSet = kind === "set" || kind === "setVersionstamped";
  if (value === undefined && kind !== "delete") throw badRequest(`a mutation of type ${kind} has no value`);
  const isWithValue = value !== undefined && kind !== "delete";
  return {
    kind,
    key,
    before: EMPTY,
    ...(isWithValue ? storedValueOf(value) : { value: EMPTY, encoding: "bytes" }),
    expiresAtMs: isSet ? expiryOf(mutation) : 0,
    ttlMs: 0,
    lease: 0,
    sumMin,
    sumMax,
    sumClamp,
  };
}

/** When a pair expires; 0 for never. Clients send 0 or −1 for that. */
function expiryOf({ expireAtMs }: Mutation): number {
  if (expireAtMs === 0n || expireAtMs === -1n) return 0;
  if (expireAtMs < 0n) {
    throw badRequest(`expire_at_ms is ${expireAtMs}; give a time after 1970, or 0 for never`);
  }
  return Number(expireAtMs > BigInt(Number.MAX_SAFE_INTEGER) ? 0n : expireAtMs);
}

/** The reason why nothing was done, in the words that programs for Deno KV look for. */
function refusalOf({ refusal, mutation }: AtomicResult, { mutations }: Atomic): Refusal {
  const kind = mutations[mutation]?.kind ?? "sum";
  switch (refusal) {
    case "notU64":
      return badRequest(`Failed to perform '${kind}' mutation on a non-U64 value in the database`);
    case "operandNotU64":
      return badRequest(`Failed to perform '${kind}' mutation on a non-U64 operand`);
    case "mixedNumbers":
      return badRequest("Cannot sum numbers of two kinds: the operand is not as the value in the database");
    case "unsupportedValue":
      return badRequest("unsupported value type");
    case "outOfRange":
      return badRequest("The result of a Sum operation would exceed its range limit");
    case "keyTooLong":
      return badRequest("Key too large for write (max 2048 bytes)");
    case "tooManySpaces":
      return badRequest("there are too many databases; drop one that is not needed");
    default:
      return badRequest(`the store did not take mutation ${mutation} (${refusal}); nothing was done`);
  }
}

/**
 * Versionstamps as bytes: eight for the version, most significant first, and two zeros.
 *
 * The version that a check asks for. 0 for empty bytes, which mean that the key must not exist. Undefined if the bytes
 * are no versionstamp.
 */
function checkedVersionOf(versionstamp: Uint8Array): number | undefined {
  if (versionstamp.length === 0) return 0;
  if (versionstamp.length !== VERSIONSTAMP_BYTES) return undefined;
  return versionToCheck(versionstamp.toHex());
}
