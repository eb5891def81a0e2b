/**
 * Deno KV's request limits. Deno enforces them client-side but npm's `@deno/kv` does not, so the gateway
 * enforces them with Deno's error messages.
 *
 * @module
 */
import {
  DENO_QUEUE_LIMITS,
  MAX_CHECKS,
  MAX_MUTATIONS,
  MAX_RANGES,
  MAX_USER_KEY_BYTES,
} from "../../../packraft/mod.ts";
import { badRequest } from "../../net/http/mod.ts";
import {
  type Check,
  type Enqueue,
  type Mutation,
  MutationType,
  type ReadRange,
  type WatchKey,
} from "./datapath_pb.ts";

export interface ReadMessage {
  readonly ranges: readonly ReadRange[];
}

export interface WriteMessage {
  readonly checks: readonly Check[];
  readonly mutations: readonly Mutation[];
  readonly enqueues: readonly Enqueue[];
}

export interface WatchMessage {
  readonly keys: readonly WatchKey[];
}

/**
 * The size limit of a range bound. It is one more than that of a key, because a bound may be the immediate
 * successor of a maximum-length key.
 */
const MAX_BOUND_BYTES = MAX_USER_KEY_BYTES + 1;
const MAX_VALUE_BYTES = 65_536;
const MAX_ENTRIES = 1_000;
export const MAX_WATCHED_KEYS = 10;
export const MAX_BACKOFF_INTERVALS = 10;
const MAX_MUTATION_BYTES = 819_200;
const MAX_MUTATION_KEY_BYTES = 81_920;

export function checkRead(read: ReadMessage): ReadMessage {
  const { ranges } = read;
  if (ranges.length > MAX_RANGES) throw badRequest(`Too many ranges (max ${MAX_RANGES})`);
  let entries = 0;
  for (const { start, end, limit } of ranges) {
    if (limit < 1) throw badRequest(`Limit must be a positive integer: received ${limit}`);
    entries += limit;
    checkBound(start);
    checkBound(end);
  }
  if (entries > MAX_ENTRIES) throw badRequest(`Too many entries (max ${MAX_ENTRIES})`);
  return read;
}

export function checkWatch(watch: WatchMessage): WatchMessage {
  const { keys } = watch;
  if (keys.length === 0) throw badRequest("No keys to watch (min 1)");
  if (keys.length > MAX_WATCHED_KEYS) throw badRequest(`Too many keys (max ${MAX_WATCHED_KEYS})`);
  for (const { key } of keys) checkKey(key);
  return watch;
}

export function checkWrite(write: WriteMessage): WriteMessage {
  const { checks, mutations, enqueues } = write;
  if (checks.length > MAX_CHECKS) throw badRequest(`Too many checks (max ${MAX_CHECKS})`);
  if (mutations.length + enqueues.length > MAX_MUTATIONS) {
    throw badRequest(`Too many mutations (max ${MAX_MUTATIONS})`);
  }
  for (const { key } of checks) checkKey(key);
  let keyBytes = 0;
  let valueBytes = 0;
  for (const { key, value, mutationType } of mutations) {
    checkKey(key);
    // Like Deno, leave the keys of deletes out of the size totals.
    if (mutationType === MutationType.M_DELETE) continue;
    const length = value?.data.length ?? 0;
    if (length > MAX_VALUE_BYTES) throw badRequest(`Value too large (max ${MAX_VALUE_BYTES} bytes)`);
    keyBytes += key.length;
    valueBytes += length;
  }
  for (const { payload, keysIfUndelivered, backoffSchedule } of enqueues) {
    const { payloadBytes, backoffIntervalMs } = DENO_QUEUE_LIMITS;
    if (payload.length > payloadBytes) {
      throw badRequest(`enqueue payload too large (max ${payloadBytes} bytes)`);
    }
    if (backoffSchedule.some((ms) => ms > backoffIntervalMs)) {
      throw badRequest(`Invalid backoffSchedule, interval too long (max ${backoffIntervalMs} ms)`);
    }
    keysIfUndelivered.forEach(checkKey);
    valueBytes += payload.length;
  }
  if (keyBytes + valueBytes > MAX_MUTATION_BYTES) {
    throw badRequest(`Total mutation size too large (max ${MAX_MUTATION_BYTES} bytes)`);
  }
  if (keyBytes > MAX_MUTATION_KEY_BYTES) {
    throw badRequest(`Total key size too large (max ${MAX_MUTATION_KEY_BYTES} bytes)`);
  }
  return write;
}

function checkKey(key: Uint8Array): void {
  if (key.length === 0) throw badRequest("key cannot be empty");
  if (key.length > MAX_USER_KEY_BYTES) {
    throw badRequest(`Key too large for write (max ${MAX_USER_KEY_BYTES} bytes)`);
  }
}

function checkBound(key: Uint8Array): void {
  if (key.length > MAX_BOUND_BYTES) throw badRequest(`Key too large for read (max ${MAX_BOUND_BYTES} bytes)`);
}
