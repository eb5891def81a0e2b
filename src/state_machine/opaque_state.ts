/**
 * A placeholder for inspecting a data directory whose state machine is not available. It recovers the name,
 * membership and size without interpreting commands.
 *
 * @module
 */
import { ReplicatedState } from "./replicated_state.ts";
import { NO_RESULT, type StateMachine } from "./state_machine.ts";

export class OpaqueState extends ReplicatedState {
  constructor(machineName: string) {
    super(new OpaqueMachine(machineName));
  }

  /** No commands are executed, so every feature level is acceptable. */
  protected override requireLevels(): void {}

  /** The pages are discarded, so there is nothing to verify. */
  protected override verifyMachine(): string[] {
    return [];
  }
}

class OpaqueMachine implements StateMachine {
  readonly name: string;
  readonly digest = 0;
  #snapshotBytes = 0;

  constructor(name: string) {
    this.name = name;
  }

  /** The size of the state machine's pages in the last restored snapshot. */
  get sizeBytes(): number {
    return this.#snapshotBytes;
  }

  apply(): Uint8Array {
    return NO_RESULT;
  }

  query(): Iterable<Uint8Array> {
    throw this.#error();
  }

  snapshot(): Iterable<Uint8Array> {
    throw this.#error();
  }

  restore(pages: Iterable<Uint8Array>): void {
    this.#snapshotBytes = 0;
    for (const { length } of pages) this.#snapshotBytes += length;
  }

  #error(): Error {
    return new Error(`state machine "${this.name}" is not available; use the program that implements it`);
  }
}
