/**
 * What the entries of the log add up to: a state machine, and what every machine needs around it. The sessions make
 * sure that a write takes effect once. The members of the cluster belong to the state too, as do the time that leaders
 * have logged and a digest of all that was done.
 *
 * Committed entries go in, in the order of the log, and the same entries give the same state on every node. No entry
 * can make it throw: one that it cannot read does nothing, on every node alike (bug 11 of the originals: an odd command
 * killed the commit loop).
 *
 * @module
 */
import {
  BatchCursor,
  type Configuration,
  decodeMembership,
  type Entry,
  MAX_PAGE_BYTES,
  MAX_RESULT_BYTES,
  NO_CONFIGURATION,
  PackraftError,
  type TimeStamp,
  timeStampIn,
} from "../../packraft/mod.ts";
import { dueOf, passTimeAtOnce, restoreAtOnce } from "./checked_calls.ts";
import { digestOfData, mixed, scrambled } from "./digests.ts";
import { MachineError, messageOf, OtherLevelsError, OutdatedProgramError, shownKind } from "./errors.ts";
import { estimateOf } from "./estimates.ts";
import { LoggedCommand } from "./logged_command.ts";
import type { OwnRequests } from "./native_requests.ts";
import { checksumOf, PageSource } from "./page_source.ts";
import { digestWithResult, type Done, Sessions, type WriteResult } from "./sessions.ts";
import {
  headPage,
  malformed,
  OVERSIZED_RESULT,
  readHead,
  readSessions,
  sessionPages,
} from "./snapshot_pages.ts";
import { CLOCK_JITTER_MS, type LoggedTime, NO_TIME, type StateMachine } from "./state_machine.ts";

/** This many commands or reads are prepared together: what they need fits into the fast memory of a processor. */
export const PREPARED_AT_ONCE = 64;

/** Hears of each index of an entry, right after it was applied. `result` is that of its command, if it has one. */
export type OnApplied = (index: number, result: WriteResult | undefined) => void;

export class ReplicatedState<Machine extends StateMachine = StateMachine> {
  readonly machine: Machine;
  /** What clients can ask of this machine beside commands and questions in bytes. */
  readonly ownRequests: OwnRequests | undefined;
  /** The feature levels that this program knows: at a higher one it does not go on. */
  levels: readonly string[] = [];
  protected readonly sessions: Sessions;
  /** One function for all writes: making one for each would cost more than the call. */
  readonly #execute = (write: LoggedCommand) => this.execute(write);
  #lastApplied = 0;
  #historyDigest = 0;
  #time = NO_TIME;
  #configuration: Configuration | undefined;
  #hasOtherDigest = false;

  constructor(machine: Machine, sessions: Sessions = new Sessions(), ownRequests?: OwnRequests) {
    this.machine = machine;
    this.sessions = sessions;
    this.ownRequests = ownRequests;
  }

  /** Written into every file of a data directory, so that no other machine is started with it. */
  get machineName(): string {
    return this.machine.name;
  }

  /** Whose versions the feature levels are, for people. */
  get programName(): string {
    return this.machine.name;
  }

  /**
   * A command as the machine gets it: a copy. If a machine wrote into the entry, followers that come later would get
   * other bytes than the first, with a checksum that fits.
   */
  lent(this: void, command: Uint8Array): Uint8Array {
    return new Uint8Array(command); // not slice(): that of a Buffer shares its memory
  }

  /** The index of the last entry applied. */
  get lastApplied(): number {
    return this.#lastApplied;
  }

  /** The index that clients see for the entry just applied. The key-value store adds an offset after an import. */
  versionAt(index: number): number {
    return index;
  }

  /** Whether its snapshot has another digest than it had when it was restored: `capture` may have dropped something. */
  get hasOtherDigest(): boolean {
    return this.#hasOtherDigest;
  }

  /** What leaders have logged of time, up to the last entry applied. */
  get time(): LoggedTime {
    return this.#time;
  }

  /** The members of the cluster as of the last entry applied; undefined while no entry and no snapshot has told. */
  get configuration(): Configuration | undefined {
    return this.#configuration;
  }

  /** The members that the cluster began with: the log does not hold them, and snapshots do. */
  begin(configuration: Configuration): void {
    this.#configuration = configuration;
  }

  /** Goes on after the entry of `configuration`, as if that and all before it had been applied. */
  continueAfter(configuration: Configuration): void {
    this.#configuration = configuration;
    this.#lastApplied = configuration.index;
  }

  /** How many retries of finished writes have come since this process began. */
  get repeatedWriteCount(): number {
    return this.sessions.repeatedCount;
  }

  /** About how long a snapshot would be, but for its sessions. */
  get approximateBytes(): number {
    return estimateOf(this.machine, "sizeBytes");
  }

  /**
   * When the machine next has something to do, if ever.
   *
   * @throws MachineError
   */
  get due(): LoggedTime | undefined {
    try {
      return dueOf(this.machine);
    } catch (error) {
      throw this.#broken("failed to say what is due", error);
    }
  }

  /**
   * A number that is equal on all nodes that have applied the same entries with the same results and hold the
   * same state. Cheap, if the machine's is: it is asked for after every entry.
   */
  get digest(): number {
    try {
      // Each by itself: a NaN from the machine would hide the history too.
      return ((this.machine.digest | 0) + this.#historyDigest) >>> 0;
    } catch (error) {
      throw this.#broken(`failed to give its digest after entry ${this.#lastApplied}`, error);
    }
  }

  /**
   * Applies the next entry of the log, which may be a batch. Entries come in order, each once. Returns the result of its
   * last command.
   *
   * @throws MachineError
   */
  apply(entry: Entry, onApplied?: OnApplied): WriteResult | undefined {
    if (entry.index !== this.#lastApplied + 1) {
      throw new RangeError(`entry ${entry.index} applied after entry ${this.#lastApplied}`);
    }
    this.#lastApplied = entry.index;
    if (entry.headers !== undefined) this.#readHeaders(entry.index, entry.headers);
    if (entry.kind === "command") return this.#applyCommands(entry, onApplied);
    if (entry.kind === "configuration") this.#applyConfiguration(entry);
    onApplied?.(entry.index, undefined);
  }

  /** In runs of a few: what the machine has prepared must still be at hand when it is applied. */
  #applyCommands(entry: Entry, onApplied: OnApplied | undefined): WriteResult | undefined {
    const cursor = new BatchCursor(entry);
    const end = entry.index + (entry.count ?? 1);
    let result: WriteResult | undefined;
    for (let index = entry.index; index < end;) {
      for (const write of this.#nextRun(entry.data, cursor, index, Math.min(end, index + PREPARED_AT_ONCE))) {
        this.#lastApplied = index++;
        result = write instanceof LoggedCommand ? this.#applyWrite(write) : this.#passOver(write);
        onApplied?.(this.#lastApplied, result);
      }
    }
    return result;
  }

  /** Reads the writes from index `from` to before `end`, and lets the machine prepare. What is no write stays bytes. */
  #nextRun(data: Uint8Array, cursor: BatchCursor, from: number, end: number): (LoggedCommand | Uint8Array)[] {
    const run: (LoggedCommand | Uint8Array)[] = [];
    const commands: Uint8Array[] = [];
    let previous: LoggedCommand | undefined;
    for (let index = from; index < end; index++) {
      cursor.advance();
      try {
        const write = new LoggedCommand({ index, data }, cursor.start, cursor.end, previous);
        previous = write;
        run.push(write);
        commands.push(write.command);
      } catch (error) {
        if (!(error instanceof PackraftError)) throw error;
        run.push(data.subarray(cursor.start, cursor.end));
      }
    }
    try {
      if (commands.length > 1) this.machine.prepare?.(commands.map(this.lent));
    } catch (error) {
      throw this.#broken(`failed to prepare for entry ${from}`, error);
    }
    return run;
  }

  #applyWrite(write: LoggedCommand): WriteResult {
    const result = this.sessions.once(write, this.#execute);
    const history = write.digestAfter(mixed(this.#historyDigest, write.index));
    this.#historyDigest = scrambled(digestWithResult(history, result));
    return result;
  }

  #passOver(data: Uint8Array): WriteResult {
    this.#historyDigest = digestOfData(this.#historyDigest, this.#lastApplied, data);
    return { kind: "invalid" };
  }

  #readHeaders(index: number, headers: Uint8Array): void {
    const stamp = timeStampIn(headers);
    if (stamp === undefined) return;
    this.#time = this.timeAfter(stamp);
    const { timeMs, elapsedMs } = this.#time;
    this.#historyDigest = scrambled(mixed(mixed(this.#historyDigest, timeMs), elapsedMs));
    const { due } = this;
    if (due === undefined || (timeMs < due.timeMs && elapsedMs < due.elapsedMs)) return;
    try {
      passTimeAtOnce(this.machine, { index, timeMs, elapsedMs });
    } catch (error) {
      throw this.#broken(`failed when time passed, at entry ${index}`, error);
    }
  }

  /** Wall-clock time follows corrected clocks back; otherwise a brief jump ahead would keep expiring new keys. */
  protected timeAfter({ timeMs, passedMs }: TimeStamp): LoggedTime {
    const isSetBack = timeMs > 0 && timeMs < this.#time.timeMs - CLOCK_JITTER_MS;
    return {
      timeMs: isSetBack ? timeMs : Math.max(this.#time.timeMs, timeMs),
      elapsedMs: Math.min(this.#time.elapsedMs + passedMs, Number.MAX_SAFE_INTEGER),
    };
  }

  #applyConfiguration({ index, term, data }: Entry): void {
    const configuration = { index, term, ...decodeMembership(data) };
    this.requireLevels(configuration);
    this.#configuration = configuration;
    this.#historyDigest = digestOfData(this.#historyDigest, index, data);
  }

  /** Throws unless this program knows all that may be in a log with this configuration. */
  protected requireLevels({ levels = [] }: Configuration): void {
    // Nodes tell each other only how many levels they know. Under another name the same number means other commands.
    if (levels.some((version, at) => version !== (this.levels[at] ?? version))) {
      throw new OtherLevelsError(this.programName, levels, this.levels);
    }
    const neededVersion = levels.at(-1);
    if (neededVersion !== undefined && levels.length > this.levels.length) {
      throw new OutdatedProgramError(this.programName, neededVersion);
    }
  }

  /** Does what a write says, without asking whether it was done before: {@linkcode ReplicatedState.apply} has. */
  protected execute(write: LoggedCommand): Done {
    if (this.ownRequests === undefined) this.#requireKnown(write); // the leader does not judge those
    let result = this.#applied(write);
    if (!(result instanceof Uint8Array)) {
      throw this.#broken(`gave ${shownKind(result)} for entry ${write.index}; give a Uint8Array, at once`);
    }
    if (result.length > MAX_RESULT_BYTES) result = OVERSIZED_RESULT;
    return { kind: "done", index: this.versionAt(write.index), digest: write.digest | 0, result };
  }

  /**
   * A leader logs only what its machine knows. If this one does not know it, `levels` and `levelOf` do not fit each
   * other. To go on would leave undone here what a client was told is done.
   */
  #requireKnown({ command, index }: LoggedCommand): void {
    const version = this.#configuration?.levels?.at(-1);
    if (version === undefined) return;
    let level: number | undefined;
    try {
      level = this.machine.levelOf?.(this.lent(command));
    } catch (error) {
      throw this.#broken(`failed to give the level of entry ${index}`, error);
    }
    if (level !== Infinity) return;
    throw this.#broken(
      `does not know the command of entry ${index}, which a leader has accepted at the level of ${version}; ` +
        "if this build is older, start the newer one, and see that levels leaves out the first version; if it is newer, " +
        "let levelOf() go on knowing the command, and apply() do nothing",
    );
  }

  #applied({ command, index, digest, principal }: LoggedCommand): Uint8Array {
    const { timeMs, elapsedMs } = this.#time;
    try {
      // Plain data: a machine may keep or copy it.
      return this.machine.apply(this.lent(command), { index, timeMs, elapsedMs, digest, principal });
    } catch (error) {
      throw this.#broken(`failed at entry ${index}`, error);
    }
  }

  /**
   * The whole state as it is at this call, in pages (`snapshot_pages.ts`), to be taken as wanted while writes go on.
   * Whoever stops before the end should return from the generator.
   */
  snapshotPages(): Generator<Uint8Array> {
    const head = headPage({
      lastApplied: this.#lastApplied,
      historyDigest: this.#historyDigest,
      digest: this.digest,
      sessionCount: this.sessions.clientCount,
      time: this.#time,
      machineName: this.machine.name,
      configuration: this.#configuration ?? NO_CONFIGURATION,
    });
    const pages = this.#pagesAfterNone(head, sessionPages(this.sessions.capture()));
    pages.next(); // to where the machine's first page is taken: that is the moment which it captures
    return pages;
  }

  *#pagesAfterNone(head: Uint8Array, sessions: Iterable<Uint8Array>): Generator<Uint8Array> {
    const pages = this.#machinePages();
    try {
      let page = pages.next();
      yield NO_PAGE;
      yield head;
      yield* sessions;
      for (; page.done !== true; page = pages.next()) {
        if (!(page.value instanceof Uint8Array)) {
          throw this.#broken(`captured ${shownKind(page.value)}; give each page as a Uint8Array`);
        }
        const { length } = page.value;
        if (length < 1 || length > MAX_PAGE_BYTES) {
          throw this.#broken(`captured a page of ${length} B; give 1 to ${MAX_PAGE_BYTES}`);
        }
        yield page.value;
      }
    } finally {
      pages.return();
    }
  }

  *#machinePages(): Generator<Uint8Array, void> {
    try {
      yield* this.machine.capture();
    } catch (error) {
      throw this.#broken("failed to capture its state", error);
    }
  }

  /**
   * Forgets everything and loads the pages of a snapshot. No pages at all stand for the state of the beginning. If the
   * pages are invalid, or their iterator throws, the state is that of the beginning too, and the error is rethrown.
   *
   * @throws PackraftError for pages that are not those of such a state
   * @throws MachineError if the machine makes another state of them
   */
  restore(pages: Iterable<Uint8Array>): void {
    this.#forget();
    const source = new PageSource(pages);
    try {
      const head = source.next();
      const digest = head && this.#restoreHead(head, source);
      source.checksum = 0;
      restoreAtOnce(this.machine, source, this.#lastApplied);
      if (source.next() !== undefined) throw malformed("the machine does not know what to do with all pages");
      if (digest !== undefined) this.requireRestored(digest, source.checksum);
    } catch (error) {
      this.#beginAnew();
      const isOurs = [PackraftError, MachineError, OutdatedProgramError, OtherLevelsError]
        .some((Kind) => error instanceof Kind);
      if (isOurs || source.hasFailed) throw error;
      throw malformed(`"${this.machine.name}" cannot read it: ${messageOf(error)}`, error);
    } finally {
      source.close();
    }
  }

  /**
   * All nodes restore alike, so their comparison would not show what a machine drops here. Either sign is enough: a
   * later version may have other pages for the same state, or a mended digest.
   */
  protected requireRestored(digest: number, checksum: number): void {
    this.#hasOtherDigest = this.digest !== digest;
    if (!this.#hasOtherDigest || checksumOf(this.#machinePages()) === checksum) return;
    const problem = `has restored another state than it captured after entry ${this.#lastApplied}: ` +
      "both its digest and its pages differ";
    const advice = "The snapshot is as it was: mend restore(), or start the build that wrote it";
    throw new MachineError(this.machine.name, problem, undefined, advice);
  }

  /** Returns the digest that the state had. */
  #restoreHead(page: Uint8Array, source: PageSource): number {
    const { lastApplied, historyDigest, digest, sessionCount, time, machineName, configuration } = readHead(
      page,
    );
    this.requireLevels(configuration); // before the machine reads what it may not understand
    const { name } = this.machine;
    if (machineName !== name) {
      throw malformed(`it is of the state machine "${machineName}", and this is "${name}"`);
    }
    let count = 0;
    while (count < sessionCount) {
      const sessions = source.next();
      if (sessions === undefined) throw malformed(`${count} of ${sessionCount} sessions`);
      count += readSessions(sessions, this.sessions);
    }
    if (count > sessionCount) throw malformed(`${count} sessions instead of ${sessionCount}`);
    this.#lastApplied = lastApplied;
    this.#historyDigest = historyDigest;
    this.#time = time;
    this.#configuration = configuration;
    return digest;
  }

  #beginAnew(): void {
    this.#forget();
    try {
      restoreAtOnce(this.machine, []);
    } catch (error) {
      throw this.#broken("failed to restore its first state, from no pages", error);
    }
  }

  #forget(): void {
    this.sessions.clear();
    this.#lastApplied = 0;
    this.#historyDigest = 0;
    this.#time = NO_TIME;
    this.#configuration = undefined;
    this.#hasOtherDigest = false;
  }

  #broken(problem: string, cause?: unknown): MachineError {
    return new MachineError(this.machine.name, problem, cause);
  }
}

const NO_PAGE = new Uint8Array();
