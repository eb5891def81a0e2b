/**
 * Writes the keys and messages of `drafty import`, after it has advanced the cluster's version above theirs.
 *
 * @module
 */
import {
  DEFAULT_QUEUE,
  formatVersionstamp,
  MAX_ADVANCED_VERSION,
  MAX_COMMAND_BYTES,
  MAX_DEDUPLICATED_ENQUEUES,
  MAX_MUTATIONS,
  type Mutation,
  MUTATION_DEFAULTS,
  RESTORE_VERSION_MARGIN,
} from "../../../../packraft/mod.ts";
import {
  checkedDatabase,
  createEnqueue,
  encodedValue,
  keyBytes,
  toRejectedError,
} from "../../../calls/mod.ts";
import { RequestError } from "../../../client/mod.ts";
import type { ClientContext } from "../../command.ts";
import { UsageError } from "../../errors.ts";
import type { Progress } from "../../terminal/progress.ts";
import { ignoreForbidden } from "../client/connection.ts";
import type { ImportedEntry, ImportedMessage } from "./deno_kv_file.ts";

/** Entry bytes per write, with headroom for the rest of the command. */
const BATCH_BYTES = MAX_COMMAND_BYTES / 2;
const ENTRY_OVERHEAD_BYTES = 64;

/** Groups entries of one database into atomic writes. */
export class Batch {
  readonly #context: ClientContext;
  readonly #progress: Progress;
  #database = "";
  #pending: Mutation[] = [];
  #bytes = 0;
  readonly #allowsVersionReuse: boolean;
  /** The highest version in the file so far, and the highest that the cluster's has been advanced above. */
  #fileVersion = -1;
  #advancedVersion = -1;
  /** Says why the cluster's version was not advanced, if the user has accepted that. */
  warning: string | undefined;
  /** Entries written so far. */
  count = 0;
  messageCount = 0;
  /** Whether the file has queued messages, written or not. */
  hasMessages = false;
  /** Counts of skipped entries, by reason. */
  readonly skipped = new Map<string, number>();

  constructor(context: ClientContext, progress: Progress, allowsVersionReuse: boolean) {
    this.#allowsVersionReuse = allowsVersionReuse;
    this.#context = context;
    this.#progress = progress;
  }

  get hasPending(): boolean {
    return this.#pending.length > 0;
  }

  get hasWritten(): boolean {
    return this.count + this.messageCount > 0;
  }

  /** Records a version that the file contains. The next `flush` advances the cluster's above it. */
  addVersion(version = -1): void {
    this.#fileVersion = Math.max(this.#fileVersion, version);
  }

  async add(database: string, { key, value, expiry }: ImportedEntry, location: string): Promise<void> {
    // Writing an expired entry would delete the key's current value.
    if (Number(expiry.expiresAt) <= Date.now() || Number(expiry.ttlMs) <= 0) {
      return this.skip("already expired");
    }
    try {
      if (database !== "") checkedDatabase(database);
      // Validate the key as a plain key, which checks only its length. It need not be a valid tuple: the
      // store accepts any bytes as a key in every database, and restoring a backup keeps such keys too.
      keyBytes("", key);
      encodedValue(database, value);
    } catch (error) {
      throw error instanceof RequestError ? new UsageError(`${location}: ${error.message}`) : error;
    }
    await this.#addMutation(database, toMutation({ key, value, expiry }));
  }

  async addMessage(database: string, message: ImportedMessage): Promise<void> {
    this.hasMessages = true;
    let mutation: Mutation;
    try {
      mutation = createEnqueue(database, DEFAULT_QUEUE, message.payload, message);
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      return this.skip(`from the queue (${error.message})`);
    }
    await this.#addMutation(database, { ...mutation, expiresAtMs: message.dueAtMs });
  }

  async #addMutation(database: string, mutation: Mutation): Promise<void> {
    const bytes = mutation.key.length + mutation.value.length + ENTRY_OVERHEAD_BYTES;
    const maxCount = mutation.kind === "enqueue" ? MAX_DEDUPLICATED_ENQUEUES : MAX_MUTATIONS;
    const isFull = this.#pending.length >= maxCount || this.#bytes + bytes > BATCH_BYTES;
    if (this.#pending.length > 0 && (database !== this.#database || isFull)) await this.flush();
    this.#database = database;
    this.#pending.push(mutation);
    this.#bytes += bytes;
  }

  async flush(): Promise<void> {
    const mutations = this.#pending;
    this.#pending = [];
    this.#bytes = 0;
    await this.#advanceVersion();
    if (mutations.length === 0) return;
    const { result, duplicates = [] } = await this.#context.calls.write({
      database: this.#database,
      checks: [],
      mutations,
    });
    if (result.status !== "done") throw toRejectedError(result);
    const keyCount = mutations.filter(({ kind }) => kind === "set").length;
    this.count += keyCount;
    this.messageCount += mutations.length - keyCount - duplicates.length;
    if (duplicates.length > 0) this.skip("already in the queue", duplicates.length);
    this.#progress.update(this.#progress.done + keyCount, "keys imported");
  }

  /**
   * Advances the cluster's version above those in the file. This precedes the write of the keys, so that a
   * concurrent `setVersionstamped` cannot overwrite them.
   */
  async #advanceVersion(): Promise<void> {
    if (this.#fileVersion <= this.#advancedVersion || this.warning !== undefined) return;
    this.#advancedVersion = this.#fileVersion;
    const { calls } = this.#context;
    const version = this.#fileVersion + RESTORE_VERSION_MARGIN;
    if (version > MAX_ADVANCED_VERSION) {
      const limit = formatVersionstamp(MAX_ADVANCED_VERSION - RESTORE_VERSION_MARGIN);
      return this.#reportReuse(`the file's exceed the limit of ${limit}`, "check whether it is corrupt");
    }
    const response = await calls.command("advanceVersion", { version }).catch(ignoreForbidden);
    if (response === undefined && await calls.version() < version) {
      this.#reportReuse("that requires the admin role", "use an admin token");
    }
  }

  #reportReuse(reason: string, fix: string): void {
    const risk = "versionstamps and fencing tokens may repeat earlier ones";
    if (!this.#allowsVersionReuse) {
      throw new UsageError(
        `cannot advance the versions: ${reason}; ${fix}, or pass --allow-version-reuse if ${risk}`,
      );
    }
    this.warning = `versions were not advanced, so ${risk}: ${reason}`;
  }

  skip(label: string, count = 1): void {
    this.skipped.set(label, (this.skipped.get(label) ?? 0) + count);
  }
}

function toMutation({ key, value, expiry: { expiresAt, ttlMs = 0 } }: ImportedEntry): Mutation {
  return { ...MUTATION_DEFAULTS, kind: "set", key, ...value, expiresAtMs: expiresAt?.getTime() ?? 0, ttlMs };
}
