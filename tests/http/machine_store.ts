/**
 * The key-value store of drafty in this process, for tests of the door alone: what it does is what a cluster does, without
 * a log or an election.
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
  READ_ANSWER,
  STORE_COMMANDS,
  STORE_QUESTIONS,
  type StoredPair,
} from "../../packraft/mod.ts";
import type { ConnectStore } from "../../src/http/kv_connect/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";

export class MachineStore implements ConnectStore {
  readonly #machine = new KeyValueMachine();
  readonly #listeners = new Set<() => void>();
  /** What was written and read, as it came. */
  readonly written: Atomic[] = [];
  readonly reads: Read[] = [];
  /** Thrown by whatever is asked next. */
  failure: Error | undefined;
  /** Whether a watch waits in vain for its beginning. */
  isOutOfTouch = false;
  #index = 0;

  close() {}

  get watchCount(): number {
    return this.#listeners.size;
  }

  read(read: Read) {
    this.reads.push(read);
    return this.#answer(() => {
      const ranges = read.ranges.map(() => ({ pairs: [] as StoredPair[] }));
      for (const answer of this.#machine.query(bytesOf(STORE_QUESTIONS.read, read))) {
        const { range, pairs } = READ_ANSWER.read(new ByteReader(answer));
        ranges[range]?.pairs.push(...pairs);
      }
      return ranges;
    });
  }

  write(atomic: Atomic) {
    this.written.push(atomic);
    return this.#answer(() => {
      const index = ++this.#index;
      const place = { index, timeMs: 1, elapsedMs: index, digest: index };
      const result = this.#machine.apply(bytesOf(STORE_COMMANDS.atomic, atomic), place);
      for (const changed of this.#listeners) changed();
      return { version: index, result: ATOMIC_RESULT.read(new ByteReader(result)) };
    });
  }

  async *watch(_space: string, _keys: readonly Uint8Array[], signal: AbortSignal) {
    if (this.isOutOfTouch) {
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

  #answer<Answer>(make: () => Answer): Promise<Answer> {
    const { failure } = this;
    this.failure = undefined;
    return failure === undefined ? Promise.resolve(make()) : Promise.reject(failure);
  }
}

function bytesOf<Value>(
  { number, schema }: { readonly number: number; readonly schema: Codec<Value> },
  value: Value,
): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(0);
  writer.u8(number);
  schema.write(writer, value);
  return writer.take();
}
