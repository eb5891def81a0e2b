/** A service without Raft that records its requests. */
import type { Atomic, Read } from "../../../packraft/mod.ts";
import { ANONYMOUS } from "../../../src/auth/mod.ts";
import type { ReadOptions } from "../../../src/calls/mod.ts";
import { StoreService } from "../../../src/service/mod.ts";
import { FakeNode } from "../service/fake_node.ts";

export class MachineStore extends StoreService {
  readonly written: Atomic[] = [];
  readonly reads: Read[] = [];
  /** Fails the next read or write. */
  failure: Error | undefined;

  constructor(readonly node = new FakeNode()) {
    super(node.reader, ANONYMOUS);
  }

  /** Tests share it between tokens. */
  override close() {}

  /** So that `write` records the gateway's writes. */
  override onBehalfOf() {
    return this;
  }

  get watchCount(): number {
    return this.node.watchCount;
  }

  override read(read: Read, options?: ReadOptions) {
    this.reads.push(read);
    return this.#fail() ?? super.read(read, options);
  }

  override readTwice(read: Read, options: ReadOptions) {
    this.reads.push(read);
    return this.#fail() ?? super.readTwice(read, options);
  }

  override write(atomic: Atomic) {
    this.written.push(atomic);
    return this.#fail() ?? super.write(atomic);
  }

  #fail(): Promise<never> | undefined {
    const { failure } = this;
    this.failure = undefined;
    return failure && Promise.reject(failure);
  }
}
