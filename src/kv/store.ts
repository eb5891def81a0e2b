/**
 * The key-value store of a node: the state machine, its own requests, and what surrounds every state machine.
 *
 * @module
 */
import { FEATURE_LEVELS, type Pair } from "../../packraft/mod.ts";
import { ReplicatedState, Sessions } from "../state_machine/mod.ts";
import { KeyValueMachine } from "./key_value_machine.ts";
import { KeyValueRequests } from "./key_value_requests.ts";

export class Store extends ReplicatedState<KeyValueMachine> {
  override levels: readonly string[] = FEATURE_LEVELS;

  /** {@linkcode KeyValueMachine} explains the last two parameters. */
  constructor(sessions: Sessions = new Sessions(), hashSeed = 0, changeLogBytes?: number) {
    const machine = new KeyValueMachine(hashSeed, changeLogBytes);
    super(machine, sessions, new KeyValueRequests(machine));
  }

  override get programName(): string {
    return "drafty";
  }

  /** Tests hold that this machine changes no command, so a put needs no copy. */
  override lent(this: void, command: Uint8Array): Uint8Array {
    return command;
  }

  override versionAt(index: number): number {
    return this.machine.versionAt(index);
  }

  get pairCount(): number {
    return this.machine.itemCount;
  }

  /** A copy of a value. Later writes do not change it. */
  get(key: Uint8Array): Uint8Array | undefined {
    return this.machine.get(key);
  }

  /** All pairs in key order, as they are when the first is taken. */
  pairs(): Generator<Pair> {
    return this.machine.pairs();
  }
}
