/**
 * One row per query of the store, like `command_table.ts`.
 *
 * @module
 */
import { ETCD_DATABASE, type Schema, STORE_QUERIES, type StoreQueries } from "../../packraft/mod.ts";
import { OPCODE_MARKER, readFields } from "./command.ts";
import {
  findRevisionAt,
  listAliasedLeases,
  listKeyHistory,
  queryTransaction,
  reportHistory,
} from "./history/queries.ts";
import { readRange } from "./history/range_read.ts";
import { coversTransaction, type KeyAccess } from "./key_access.ts";
import { listJobs, listScopeJobs, queryJob } from "./queues/reads.ts";
import { listGroups, listTenants, querySettings, queryStats, queryTenant } from "./queues/reports.ts";
import { listDatabases, listLeases, queryIfSmall, queryMany, queryRanges } from "./reads.ts";
import type { KeyValueState } from "./state.ts";

type Results = Iterable<Uint8Array>;
type NativeScan = { encodedEntries(): Results };

interface Row<Fields> {
  /**
   * The role that the query requires. It does not depend on the fields, so a query is decoded on arrival only
   * if the caller's token is scoped.
   */
  readonly role: "read" | "admin";
  keys(fields: Fields, may: KeyAccess): boolean;
  /**
   * Runs the query. A snapshot install replaces the state, so a long query must call `getState` again instead
   * of keeping its result across a pause.
   */
  run(fields: Fields, getState: () => KeyValueState, machine: NativeScan): Results;
}

const QUERIES: { readonly [Name in keyof StoreQueries]: Row<StoreQueries[Name]> } = {
  data: { role: "read", keys: (_, may) => may.allKeys(), run: (_, __, machine) => machine.encodedEntries() },
  read: { role: "read", keys: (read, may) => read.ranges.every(may.range), run: queryRanges },
  readMany: {
    role: "read",
    keys: ({ keys, ranges }, may) => keys.every(may.key) && ranges.every(may.range),
    run: queryMany,
  },
  readIfSmall: { role: "read", keys: ({ range }, may) => may.range(range), run: queryIfSmall },
  databases: { role: "read", keys: () => false, run: (_, getState) => listDatabases(getState) },
  leases: { role: "admin", keys: () => false, run: (_, getState) => listLeases(getState) },
  watch: {
    role: "read",
    keys: ({ keys, ranges }, may) =>
      keys.length + ranges.length === 0 ? may.allKeys() : keys.every(may.key) && ranges.every(may.range),
    run: rejectQuery,
  },
  historyStatus: {
    role: "read",
    keys: (_, may) => may.anyKey(),
    run: ({ database }, getState) => reportHistory(getState().histories.get(database)),
  },
  revisionAt: {
    role: "read",
    keys: (_, may) => may.anyKey(),
    run: ({ database, timeMs }, getState) => findRevisionAt(getState().histories.get(database), timeMs),
  },
  readHistory: {
    role: "read",
    keys: (range, may) => may.range(range),
    run: (range, getState) => readRange(range, () => getState().histories.get(range.database)),
  },
  keyHistory: { role: "read", keys: ({ key }, may) => may.key(key), run: listKeyHistory },
  transaction: { role: "read", keys: coversTransaction, run: queryTransaction },
  queueMessage: { role: "read", keys: ({ queue }, may) => may.key(queue), run: queryJob },
  queueMessages: { role: "read", keys: ({ queue }, may) => may.key(queue), run: listJobs },
  queueStats: { role: "read", keys: ({ queue }, may) => may.key(queue), run: queryStats },
  queueSettings: { role: "read", keys: ({ queue }, may) => may.key(queue), run: querySettings },
  queueGroups: { role: "read", keys: ({ queue }, may) => may.key(queue), run: listGroups },
  groupMessages: { role: "read", keys: ({ queue }, may) => may.key(queue), run: listScopeJobs },
  queueTenants: { role: "read", keys: ({ queue }, may) => may.key(queue), run: listTenants },
  tenantStats: { role: "read", keys: ({ queue }, may) => may.key(queue), run: queryTenant },
  tenantGroups: { role: "read", keys: ({ queue }, may) => may.key(queue), run: listGroups },
  tenantMessages: { role: "read", keys: ({ queue }, may) => may.key(queue), run: listScopeJobs },
  aliasedLeases: {
    role: "read",
    keys: (query, may) => query.alias === 0n ? may.allKeys() : may.anyKey() && query.ranges.every(may.range),
    run(query, getState) {
      // Accept only the etcd database. The sender's access was checked against `query.database`, so naming
      // another database would reveal etcd's leases without permission.
      if (query.database === ETCD_DATABASE) return listAliasedLeases(query, getState);
      throw new RangeError(`invalid query: only the database ${ETCD_DATABASE} has leases with aliases`);
    },
  },
};

type QueryType = Row<object> & { readonly name: string; readonly schema: Pick<Schema<object>, "read"> };
const BY_OPCODE: QueryType[] = [];
for (const [name, { number, schema }] of Object.entries(STORE_QUERIES)) {
  BY_OPCODE[number] = { name, schema, ...QUERIES[name as keyof StoreQueries] };
}

/**
 * Looks up a query's type from its two-byte header alone. Returns undefined for a plain key or an unknown
 * query.
 */
export function findQueryType(query: Uint8Array): QueryType | undefined {
  return query[0] === OPCODE_MARKER ? BY_OPCODE[query[1] ?? 0] : undefined;
}

/** @throws if the query is unknown or malformed */
export function runQuery(query: Uint8Array, getState: () => KeyValueState, machine: NativeScan): Results {
  const type = findQueryType(query) ?? rejectQuery();
  return type.run(readFields(type.schema, query), getState, machine);
}

function rejectQuery(): never {
  throw new RangeError("invalid query: expected a length-prefixed key or a known query type");
}
