/**
 * Encoders for store commands and queries, with defaults for most fields.
 *
 * @module
 */
import {
  type Atomic,
  ATOMIC_RESULT,
  type AtomicResult,
  ByteReader,
  ByteWriter,
  type ChangeMessages,
  type Consume,
  encodeQueueMessage,
  MAX_PRIORITY,
  type MessageControls,
  type Mutation,
  MUTATION_DEFAULTS,
  type QueueMessage,
  type Range,
  READ_RESULT,
  type ReadResult,
  type Replacement,
  type SettingChange,
  STORE_COMMANDS,
  STORE_QUERIES,
  type Transaction,
  type TypeOf,
} from "../../../packraft/mod.ts";
import { PAUSE } from "../../../src/state_machine/mod.ts";
import { bytes } from "./commands.ts";

type Commands = typeof STORE_COMMANDS;
type Queries = typeof STORE_QUERIES;

export function encodeStoreCommand<Name extends keyof Commands>(
  name: Name,
  fields: TypeOf<Commands[Name]["schema"]>,
): Uint8Array {
  const { number, schema } = STORE_COMMANDS[name];
  const writer = new ByteWriter();
  writer.u8(0);
  writer.u8(number);
  schema.write(writer, fields as never);
  return writer.finish();
}

export function encodeStoreQuery<Name extends keyof Queries>(
  name: Name,
  fields: TypeOf<Queries[Name]["schema"]>,
): Uint8Array {
  const { number, schema } = STORE_QUERIES[name];
  const writer = new ByteWriter();
  writer.u8(0);
  writer.u8(number);
  schema.write(writer, fields as never);
  return writer.finish();
}

const NO_BYTES = new Uint8Array();
export function mutation(
  kind: Mutation["kind"],
  key: string,
  value: string | Uint8Array = "",
  rest: Partial<Mutation> = {},
): Mutation {
  const valueBytes = typeof value === "string" ? bytes(value) : value;
  return { ...MUTATION_DEFAULTS, kind, key: bytes(key), value: valueBytes, ...rest };
}

export function atomic(mutations: Mutation[], rest: Partial<Atomic> = {}): Uint8Array {
  return encodeStoreCommand("atomic", { database: "", checks: [], mutations, ...rest });
}

export function queueMessage(
  rest: Partial<QueueMessage> = {},
  controls?: Partial<MessageControls>,
  replacement?: Replacement,
  after?: readonly Uint8Array[],
): Uint8Array {
  const defaults = {
    group: NO_BYTES,
    rank: MAX_PRIORITY,
    deduplicationId: NO_BYTES,
    until: "finished",
    sequence: 0,
    tenant: NO_BYTES,
  } as const;
  return encodeQueueMessage(
    {
      value: bytes("job"),
      encoding: "bytes",
      backoffScheduleMs: [],
      keysIfUndelivered: [],
      ...rest,
    },
    controls && { ...defaults, ...controls },
    replacement,
    after,
  );
}

export function configureQueue(
  name: string,
  settings: Partial<Record<SettingChange["name"], number>>,
  tenant = "",
): Uint8Array {
  const changes = Object.entries(settings).map(([name, value]) => ({ name, value }) as SettingChange);
  const fields = { database: "", queue: bytes(name), tenant: bytes(tenant), changes };
  return encodeStoreCommand(tenant === "" ? "configureQueue" : "configureTenant", fields);
}

export function consumeFields(rest: Partial<Consume> = {}): Consume {
  return {
    database: "",
    queue: bytes("k"),
    updates: [],
    acceptsSuspect: false,
    consumer: 1,
    idleMs: 0,
    idleVersion: 0,
    limit: 1,
    ttlMs: 1_000,
    ...rest,
  };
}

export function changeFields(rest: Partial<ChangeMessages> = {}): ChangeMessages {
  return { database: "", queue: bytes("k"), action: "delete", state: "any", ids: [], limit: 1, ...rest };
}

export function decodeResult(result: Uint8Array): AtomicResult {
  return ATOMIC_RESULT.read(new ByteReader(result));
}

export function range(rest: Partial<Range> = {}): Range {
  return { from: NO_BYTES, before: NO_BYTES, limit: 0, reverse: false, select: "entries", ...rest };
}

/** Decodes the results of a read, skipping pauses. */
export function decodeReadResults(results: Iterable<Uint8Array>): ReadResult[] {
  return [...results].filter((result) => result !== PAUSE)
    .map((result) => READ_RESULT.read(new ByteReader(result)));
}

export function putTransaction(database: string, key: string, lease = 0n): Transaction {
  const put = {
    kind: "put",
    parent: 0,
    onSuccess: true,
    from: bytes(key),
    before: NO_BYTES,
    value: bytes("v"),
  } as const;
  return {
    database,
    comparisons: [],
    operations: [{ ...put, lease, keepValue: false, keepLease: false, revision: 0 }],
  };
}
