/**
 * Reads at a point in the past, for the library and the JSON API.
 *
 * @module
 */
import {
  formatVersionstamp,
  HISTORY_PAGE,
  type HistoryEntry,
  type HistoryRead,
  isBeforeEnd,
  parseVersionstamp,
  type Range,
  type Watch,
} from "../../../packraft/mod.ts";
import { CompactedError, RejectedError, RequestError } from "../errors.ts";
import { checkInteger, describeType, type ReadOptions, validateOptions } from "../validation.ts";
import type { QueryResult } from "../read_results.ts";
import { decodeResult, type StoreCalls } from "../store_calls.ts";
import { historyError } from "./errors.ts";

/** A point in the past: a version (20 hex digits), or a revision of a database with history. */
export type PointInTime = string | { readonly revision: number };

/** Options for `client.get()` and `client.count()`. */
export interface GetOptions extends ReadOptions {
  /**
   * Reads the state just after this version or revision. Throws `CompactedError` if the history does not
   * reach back that far, and otherwise a `RejectedError` with the reason "noHistory" or "futureRevision". A
   * past TTL is reported as `expiresAt`.
   */
  readonly at?: PointInTime | undefined;
}

/**
 * A validated point in time: a store version or a database revision, never both. With neither field, it means
 * the current state.
 */
export interface ParsedPoint {
  readonly version?: number;
  readonly revision?: number;
}

export interface PastPage {
  /** The store version that the page reflects. A watch after this version misses no later change. */
  readonly version: number;
  readonly entries: readonly HistoryEntry[];
  /** For a key's history, when each entry was written, if that is known. */
  readonly times: readonly (Date | undefined)[];
  /** The number of keys in the range. Only valid if the range was read with `select: "count"`. */
  readonly count: number;
  readonly hasMore: boolean;
}

const NO_FILTERS = { minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 };

/**
 * Validates a point in time. On the wire, 0 means "now", so a caller's version or revision 0 is sent as 1.
 * That is the same state, because neither version 1 nor revision 1 changes a key.
 */
export function parsePoint(option: "at" | "after", point: PointInTime): ParsedPoint {
  if (typeof point === "string" && /^[0-9a-f]{16}0000$/.test(point)) {
    return { version: Math.max(1, parseVersionstamp(point)) };
  }
  if (typeof point !== "object" || typeof point?.revision !== "number") {
    const given = typeof point === "object" && point !== null && "revision" in point
      ? `{ revision: ${describeType(point.revision)} }`
      : typeof point === "string"
      ? JSON.stringify(point)
      : describeType(point);
    throw new RequestError(
      `${option} must be a version (20 hex digits) or { revision: number }, got ${given}`,
      "invalidOption",
    );
  }
  validateOptions(point, { revision: "any" }, option);
  // Reject `at: { revision: 0 }`: etcd's users would expect the current state, but would get the oldest.
  checkInteger("revision", point.revision, option === "at" ? 1 : 0);
  return { revision: Math.max(1, point.revision) };
}

export function toPastRead(
  database: string,
  range: Range,
  { version, revision = 0 }: ParsedPoint,
): HistoryRead {
  const before = isBeforeEnd(range.from, range.before) ? range.before : range.from;
  return {
    ...range,
    ...NO_FILTERS,
    database,
    before,
    version,
    revision,
    position: 0,
    skipCount: true,
  };
}

export async function readPast(
  calls: Pick<StoreCalls, "query">,
  database: string,
  range: Range,
  at: ParsedPoint,
  options?: ReadOptions,
): Promise<PastPage> {
  return decodePastPages(await calls.query("readHistory", toPastRead(database, range, at), options), at);
}

/**
 * Decodes the pages of a history read and joins them into one. Throws if the point `at` cannot be read, for
 * example because it has been compacted.
 */
export function decodePastPages({ results, appliedIndex }: QueryResult, at: ParsedPoint): PastPage {
  const pages = results.map((page) => decodeResult(HISTORY_PAGE, page));
  const { status, revision, compactedRevision = 1, nextVersion, count, hasMore } = pages.at(-1) ??
    decodeResult(HISTORY_PAGE, new Uint8Array());
  if (status === "compacted") {
    const problem = at.version === undefined
      ? undefined
      : `version ${
        formatVersionstamp(at.version)
      } was lost, or predates an import or the history, which starts at revision ${compactedRevision}`;
    throw new CompactedError(compactedRevision, problem);
  }
  if (status === "futureRevision") throw futureError("revision", at.revision, revision);
  if (status !== "ok") throw historyError(status);
  if (at.version !== undefined && at.version > appliedIndex) {
    throw futureError("version", formatVersionstamp(at.version), formatVersionstamp(appliedIndex));
  }
  const version = at.version ?? (nextVersion ? nextVersion - 1 : appliedIndex);
  const times = pages.map(({ timeMs }) => timeMs ? new Date(timeMs) : undefined);
  return { version, times, entries: pages.flatMap(({ entries }) => entries), count, hasMore };
}

export function futureError(clock: "version" | "revision", wanted: unknown, current: unknown): RejectedError {
  return new RejectedError(
    `${clock} ${wanted} does not exist yet; the current ${clock} is ${current}`,
    "futureRevision",
  );
}

/** Checks that history can serve a watch after a point, and returns the version to subscribe after. */
export async function findWatchStart(
  calls: Pick<StoreCalls, "query">,
  { database, keys, ranges }: Omit<Watch, "afterVersion">,
  after: ParsedPoint,
  options?: ReadOptions,
): Promise<number> {
  // Read an empty range, since only the response's version is needed. Put it at a watched key, so that a
  // token that is restricted to the watched keys may read it.
  const first = keys[0] ?? ranges[0]?.from;
  const from = first?.length ? first : Uint8Array.of(0);
  const range = { from, before: from, limit: 1, reverse: false, select: "keys" } as const;
  return (await readPast(calls, database, range, after, options)).version;
}

/**
 * Creates the error for a watch whose version the cluster has not reached, as after a restore from backup.
 */
export function aheadError(version: number, currentVersion: number): CompactedError {
  const own = formatVersionstamp(version);
  const current = formatVersionstamp(currentVersion);
  return new CompactedError(
    own,
    `watch version ${own} is ahead of the cluster's version ${current} (was a backup restored?)`,
  );
}
