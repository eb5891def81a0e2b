/**
 * A ConnectStore backed directly by the key-value state machine, for testing the gateway without Raft.
 *
 * @module
 */
import {
  type Atomic,
  ATOMIC_RESULT,
  ByteReader,
  ByteWriter,
  type Codec,
  type Read,
  READ_RESULT,
  STORE_COMMANDS,
  STORE_QUERIES,
  type StoredEntry,
} from "../../packraft/mod.ts";
import type { ConnectStore } from "../../src/http/kv_connect/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";

export class MachineStore implements ConnectStore {
  readonly #machine = new KeyValueMachine();
  readonly #listeners = new Set<() => void>();
  readonly written: Atomic[] = [];
  readonly reads: Read[] = [];
  /** Fails the next read or write. */
  failure: Error | undefined;
  /** If true, new watches never start. */
  isOutOfSync = false;
  #index = 0;

  close() {}

  get watchCount(): number {
    return this.#listeners.size;
  }

  read(read: Read) {
    this.reads.push(read);
    return this.#respond(() => {
      const ranges = read.ranges.map(() => ({ entries: [] as StoredEntry[] }));
      for (const result of this.#machine.query(encode(STORE_QUERIES.read, read))) {
        const { range, entries } = READ_RESULT.read(new ByteReader(result));
        ranges[range]?.entries.push(...entries);
      }
      return ranges;
    });
  }

  write(atomic: Atomic) {
    this.written.push(atomic);
    return this.#respond(() => {
      const index = ++this.#index;
      const position = { index, timeMs: 1, elapsedMs: index, digest: index };
      const result = this.#machine.apply(encode(STORE_COMMANDS.atomic, atomic), position);
      for (const changed of this.#listeners) changed();
      return { version: index, result: ATOMIC_RESULT.read(new ByteReader(result)) };
    });
  }

  async *watch(_database: string, _keys: readonly Uint8Array[], signal: AbortSignal) {
    if (this.isOutOfSync) {
      await new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
    }
    let wake = () => {};
    const changed = () => wake();
    this.#listeners.add(changed);
    signal.addEventListener("abort", changed);
    try {
      while (!signal.aborted) {
        const change = new Promise<void>((resolve) => wake = resolve);
        yield;
        await change;
      }
    } finally {
      this.#listeners.delete(changed);
    }
  }

  #respond<Result>(compute: () => Result): Promise<Result> {
    const { failure } = this;
    this.failure = undefined;
    return failure === undefined ? Promise.resolve(compute()) : Promise.reject(failure);
  }
}

function encode<Value>(
  { number, schema }: { readonly number: number; readonly schema: Codec<Value> },
  value: Value,
): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(0);
  writer.u8(number);
  schema.write(writer, value);
  return writer.take();
}
