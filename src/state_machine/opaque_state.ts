/**
 * Stands in for a state machine that is not at hand, when somebody looks at a directory and does not ask what its
 * commands do. It is enough to tell whose directory it is, who the members are and how much there is.
 *
 * @module
 */
import { ReplicatedState } from "./replicated_state.ts";
import { NO_RESULT, type StateMachine } from "./state_machine.ts";

export class OpaqueState extends ReplicatedState {
  constructor(machineName: string) {
    super(new OpaqueMachine(machineName));
  }

  /** It carries out no command, so none is too new for it. */
  protected override requireLevels(): void {}

  /** It keeps nothing of the pages. */
  protected override requireRestored(): void {}
}

class OpaqueMachine implements StateMachine {
  readonly name: string;
  readonly digest = 0;
  #snapshotBytes = 0;

  constructor(name: string) {
    this.name = name;
  }

  /** As of the last snapshot. */
  get sizeBytes(): number {
    return this.#snapshotBytes;
  }

  apply(): Uint8Array {
    return NO_RESULT;
  }

  query(): Iterable<Uint8Array> {
    throw this.#error();
  }

  capture(): Iterable<Uint8Array> {
    throw this.#error();
  }

  restore(pages: Iterable<Uint8Array>): void {
    this.#snapshotBytes = 0;
    for (const { length } of pages) this.#snapshotBytes += length;
  }

  #error(): Error {
    return new Error(`the state machine "${this.name}" is not at hand: use the program that runs it`);
  }
}
