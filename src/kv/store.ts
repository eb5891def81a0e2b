/**
 * A node's key-value store: the replicated state, wired to the key-value state machine and its native
 * requests.
 *
 * @module
 */
import { type Configuration, decodeTimestamp, FEATURE_LEVELS, type KeyValue } from "../../packraft/mod.ts";
import { type QueueHealth, ReplicatedState, Sessions, type WriteResult } from "../state_machine/mod.ts";
import { KeyValueMachine, type SlowReaderLimits } from "./key_value_machine.ts";
import { KeyValueRequests } from "./key_value_requests.ts";

export class Store extends ReplicatedState<KeyValueMachine> {
  override levels: readonly string[] = FEATURE_LEVELS;

  /** See {@linkcode KeyValueMachine} for `hashSeed` and `changeLogBytes`. */
  constructor(
    sessions: Sessions = new Sessions(),
    hashSeed = 0,
    changeLogBytes?: number,
    limits?: SlowReaderLimits,
  ) {
    const machine = new KeyValueMachine(hashSeed, changeLogBytes, limits);
    super(machine, sessions, new KeyValueRequests(machine), machine.slicer);
    machine.quota = this.quotas;
    machine.getFeatureLevel = () => this.configuration?.levels?.length ?? 0;
    machine.getLoggedTime = () => this.time;
    machine.estimateElapsedMs = () => this.estimateElapsedMs();
  }

  override get usedBytes(): number {
    return this.machine.usedBytes;
  }

  override get compactableBytes(): number {
    return this.machine.compactableBytes;
  }

  override get lastBackupMs(): number {
    return this.machine.lastBackupMs;
  }

  override get revokedCredentials(): ReadonlySet<string> {
    return this.machine.revokedCredentials;
  }

  override assessQueues(): QueueHealth {
    return this.machine.assessQueues();
  }

  override get programName(): string {
    return "drafty";
  }

  /**
   * Returns the command itself instead of a defensive copy. Tests verify that this state machine never
   * modifies a command.
   */
  override isolateCommand(this: void, command: Uint8Array): Uint8Array {
    return command;
  }

  override releaseRetained(nowMs: number): void {
    this.machine.releaseRetained(nowMs);
  }

  override versionAt(index: number): number {
    return this.machine.versionAt(index);
  }

  override apply(...args: Parameters<ReplicatedState["apply"]>): WriteResult | undefined {
    const [{ index, term, headers }] = args;
    this.machine.observeTerm(term, this.time);
    this.machine.observeTimestamp(index, headers && decodeTimestamp(headers), this.time);
    return super.apply(...args);
  }

  override continueAfter(configuration: Configuration, skippedEntries: number): void {
    super.continueAfter(configuration, skippedEntries);
    this.machine.skipLostRevisions(configuration.index, skippedEntries);
  }

  protected override verifyMachine(): readonly string[] {
    return this.machine.snapshotMismatches;
  }

  get keyCount(): number {
    return this.machine.itemCount;
  }

  /** Returns a copy of the value. */
  get(key: Uint8Array): Uint8Array | undefined {
    return this.machine.get(key);
  }

  /** All entries of the native database in key order, as of the time the first is pulled. */
  entries(): Generator<KeyValue> {
    return this.machine.entries();
  }
}
