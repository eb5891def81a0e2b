/**
 * A follower that is as slow as the protocol allows: the test decides when each write is applied, each barrier ends, and
 * each read and event reaches the gateway.
 *
 * @module
 */
import { atomic, mutation } from "../../support/kv/store_commands.ts";
import { FakeNode } from "../../support/service/fake_node.ts";

/** Keys are single bytes. */
export interface Write {
  readonly database: string;
  readonly key: number;
  readonly kind: "set" | "delete";
}

export class ModelFollower extends FakeNode {
  /** Delayed steps, which may run in any order. */
  readonly pending: (() => void)[] = [];
  /** Read results are queued separately, so that a test can let everything else overtake them. */
  readonly pendingReads: (() => void)[] = [];
  readonly #log: Write[] = [];

  override onBarrier = (confirm: () => void) => {
    this.#applyUpTo(this.commitIndex);
    this.pending.push(confirm);
  };

  get commitIndex(): number {
    return this.#log.length;
  }

  /** Records a write that the leader has acknowledged. */
  commit(write: Write): void {
    const index = this.#log.push(write);
    this.pending.push(() => this.#applyUpTo(index));
  }

  /** The version of a key at a log index; 0 if it does not exist. */
  versionAt(index: number, database: string, key: number | undefined): number {
    const last = this.#log.slice(0, index).findLastIndex((write) =>
      write.database === database && write.key === key
    );
    return this.#log[last]?.kind === "set" ? last + 1 : 0;
  }

  override createService() {
    const store = super.createService();
    const read = store.read.bind(store);
    const watch = store.watch.bind(store);
    store.read = (...args) => delay(read(...args), this.pendingReads);
    store.watch = (...args) => {
      const cursor = watch(...args);
      const next = cursor.next.bind(cursor);
      return Object.assign(cursor, { next: () => delay(next(), this.pending) });
    };
    return store;
  }

  #applyUpTo(index: number): void {
    for (const { database, key, kind } of this.#log.slice(this.store.lastApplied, index)) {
      this.apply(atomic([mutation(kind, String.fromCharCode(key))], { database }));
    }
  }
}

function delay<Result>(call: Promise<Result>, steps: (() => void)[]): Promise<Result> {
  return call.then((result) => new Promise((resolve) => steps.push(() => resolve(result))));
}
