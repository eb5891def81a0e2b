/**
 * A simulated application that uses the public client's watches, leases, locks and elections. Its process is paused,
 * killed and cut off from nodes.
 *
 * It is no more forgiving than a real service. Each process calls `elect()` and the registration recipe once, and nothing
 * restarts them. Its other tasks repeat, but tolerate only the errors that the documentation tells them to expect.
 *
 * @module
 */
import { keepRegistered } from "../../src/recipes/registration.ts";
import { NO_REVISIONS } from "../../packraft/mod.ts";
import {
  type Client,
  ClientError,
  CompactedError,
  createClient,
  type Lease,
  type Lock,
  LockBusyError,
  pause,
  QuotaExceededError,
} from "../../src/client/mod.ts";
import { isTransient, parsePoint } from "../../src/calls/mod.ts";
import { Random, type Stream } from "../platform/mod.ts";
import { WatchChecker } from "../checkers/store_checker.ts";
import { Violation } from "../checkers/violation.ts";
import type { World } from "../world.ts";
import { VirtualClientPlatform } from "./library_platform.ts";

const CLOSED_PORT = 0;
const LOCK = "lock";
const ELECTION = "election";
/** The prefix of this workload's keys, which keeps them disjoint from the keys of the other workloads. */
const PREFIX = "w";
const PREFIX_HEX = new TextEncoder().encode(PREFIX).toHex();
const KEY_COUNT = 4;
const TTL_MS = { min: 1_000, max: 4_000 };
const MAX_THINK_MS = 2_000;
const MAX_FAULT_INTERVAL_MS = 12_000;
const CONFIGURATION_POLL_MS = 500;
/** Upper bound on the duration of a random fault from `#injectFault`. It is longer than any TTL. */
const MAX_FAULT_MS = 5_000;
/**
 * How long a lost lease or lock may take to abort its signal. This is longer than a simulated timer can be
 * late.
 */
const SIGNAL_DELAY_MS = 50;

export class CoordinationClient {
  readonly counts = { ok: 0, unknown: 0 };
  /** The platform of the application's current process. Each restart replaces it. */
  platform: VirtualClientPlatform;
  readonly #id: number;
  readonly #world: World;
  readonly #random: Random;
  /** The connection settings that the current process started with, as JSON. */
  #configuration = "";
  #isStopping = false;
  #offlineUntilMs = 0;
  readonly #streams: Stream[] = [];
  /** What must still succeed after the faults have ended. */
  readonly #goals = new Set(["acquire the lock", "keep a lease beyond its TTL", "lead the election"]);
  /**
   * The number of processes started so far. It distinguishes the current process's registration from that of
   * a killed process.
   */
  #processCount = 0;
  #watchChecker: WatchChecker | undefined;
  /**
   * The version after which a watch can resume. It survives restarts, as if the application had persisted it.
   */
  #resumeAfter: string | undefined;

  constructor(id: number, seed: number, world: World) {
    this.#id = id;
    this.#world = world;
    this.#random = new Random(seed, `coordination client ${id}`);
    this.platform = this.#createPlatform();
  }

  start(): void {
    this.#followConfiguration();
    this.#scheduleFault();
  }

  /** Ends this client's faults. It keeps working until it has no `unmetGoal`. */
  stop(): void {
    this.#isStopping = true;
  }

  get unmetGoal(): string | undefined {
    const [goal] = this.#goals;
    if (goal !== undefined) return goal;
    const { key, value } = this.#registration;
    if (!this.#world.checker.store.leases.isRegistered(key, value)) return "register itself";
    return this.#watchChecker?.isUpToDate ? undefined : "receive all watch events";
  }

  get #registration(): { key: string; value: string } {
    return { key: `${PREFIX}-service-${this.#id}`, value: `process ${this.#processCount}` };
  }

  // ------------------------------------------------------------------------------------------ process

  #createPlatform(): VirtualClientPlatform {
    const { queue, streams } = this.#world;
    const connect: typeof streams.connect = (process, port, { onConnect, onError }) =>
      streams.connect(process, queue.nowMs < this.#offlineUntilMs ? CLOSED_PORT : port, {
        onConnect: (stream) => {
          this.#streams.push(stream as Stream);
          onConnect(stream);
        },
        onError,
      });
    return new VirtualClientPlatform(
      this.#world.process(`client ${this.#id}`, { connect, random: this.#random }),
    );
  }

  /** Restarts the process once the cluster has a uid, and when a node has moved. */
  #followConfiguration(): void {
    if (this.#configuration !== JSON.stringify(this.#world.clientConfiguration())) this.#restart();
    this.#world.queue.after(CONFIGURATION_POLL_MS, () => this.#followConfiguration());
  }

  #scheduleFault(): void {
    this.#world.queue.after(this.#random.next() * MAX_FAULT_INTERVAL_MS, () => {
      if (this.#isStopping) return;
      this.#injectFault();
      this.#scheduleFault();
    });
  }

  #injectFault(): void {
    const { network, queue, nodes } = this.#world;
    const forMs = this.#random.below(MAX_FAULT_MS);
    const roll = this.#random.next();
    if (roll < 0.2) return this.#restart();
    if (roll < 0.5) return this.#goOffline(forMs);
    if (roll < 0.85) {
      this.#log(`pauses for ${forMs} ms`);
      return this.platform.process.pause(forMs);
    }
    // All clients share host 0. Without the leader's responses, they have their connections forwarded.
    const node = this.#world.leader() || this.#random.pick(nodes);
    this.#log(`receives nothing from node ${node} for ${forMs} ms`);
    network.clog(node, 0, queue.nowMs + forMs);
  }

  #goOffline(forMs: number): void {
    this.#log(`goes offline for ${forMs} ms`);
    this.#offlineUntilMs = this.#world.queue.nowMs + forMs;
    for (const stream of this.#streams.splice(0)) {
      stream.process.handle(() => stream.fail(new Error("offline")));
    }
  }

  /**
   * Kills the application's process and, once the cluster has a uid, starts all tasks in a new one. The
   * promises of the killed process never settle.
   */
  #restart(): void {
    this.platform.process.kill();
    this.platform = this.#createPlatform();
    const configuration = this.#world.clientConfiguration();
    this.#configuration = JSON.stringify(configuration);
    // Without the uid, a node of another cluster could serve the watch.
    if (configuration.clusterUid === "") return;
    this.#log("starts a new process");
    this.#processCount++;
    const client = createClient({
      servers: this.#random.shuffled(configuration.servers),
      cluster: { uid: configuration.clusterUid },
      clientId: this.platform.process.randomBytes(16),
      readFrom: this.#random.pick(["leader", "any"] as const),
      timeoutMs: 4_000,
      attemptTimeoutMs: 400,
      platform: this.platform,
    });
    const tasks = [this.#lock, this.#lease, this.#write, this.#watch];
    if (this.#random.chance(0.3)) tasks.push(this.#observe);
    const repeated = tasks.map((task) => this.#repeat(() => task.call(this, client)));
    Promise.all([this.#campaign(client), this.#register(client), ...repeated]).catch((error) =>
      this.#fail(error)
    );
  }

  /**
   * Fails the run with `error`. The violation is thrown from a new simulator event, because a rejected
   * promise cannot end the run.
   */
  #fail(error: unknown): void {
    this.#world.queue.after(0, () => {
      throw error instanceof Violation
        ? error
        : new Violation("no-crash", `client ${this.#id} failed with ${error}`);
    });
  }

  async #repeat(task: () => Promise<void>): Promise<void> {
    for (;;) {
      await this.#think();
      await task();
    }
  }

  /**
   * Resolves to the result of `call`, or to undefined if the call fails for a reason that any call may: an
   * outage, a full store or an expired lease.
   */
  #unlessUnavailable<Result>(call: Promise<Result>): Promise<Result | undefined> {
    return call.catch((error) => {
      const isExpected = isTransient(error) || error instanceof QuotaExceededError ||
        (error instanceof ClientError && error.reason === "noSuchLease");
      if (!isExpected) throw error;
      this.counts.unknown++;
      return undefined;
    });
  }

  #think(): Promise<void> {
    return pause(this.platform, this.#random.next() * MAX_THINK_MS);
  }

  #log(text: string): void {
    this.#world.trace.log(this.#world.queue.nowMs, () => `client ${this.#id} ${text}`, "client");
  }

  // --------------------------------------------------------------------------------- leases and locks

  async #lock(client: Client): Promise<void> {
    if (!this.#goals.has("acquire the lock")) return;
    const ttlMs = this.#randomTtlMs();
    if (this.#random.chance(0.3)) return await this.#leadOnce(client, ttlMs);
    const lock = this.#random.chance(0.3)
      ? await this.#unlessUnavailable(client.tryLock(LOCK, { ttlMs }))
      : await this.#waitForLock(client, ttlMs);
    if (lock === undefined) return;
    await this.#holdLock(lock, ttlMs);
    const released = lock.release();
    this.#requireAborted(lock);
    await released;
  }

  /**
   * Acquires the lock with `lock()`, or resolves to undefined on an expected failure. `lock()` waits through
   * outages, so it may fail only at its own timeout or in a full store.
   */
  #waitForLock(client: Client, ttlMs: number): Promise<Lock | undefined> {
    const timeoutMs = this.#random.chance(0.5) ? this.#random.pick([500, 3_000]) : undefined;
    return client.lock(LOCK, { ttlMs, timeoutMs }).catch((error) => {
      const isTimeout = error instanceof LockBusyError && timeoutMs !== undefined;
      if (!isTimeout && !(error instanceof QuotaExceededError)) throw error;
      this.counts.unknown++;
      return undefined;
    });
  }

  async #holdLock(lock: Lock, ttlMs: number): Promise<void> {
    this.#log(`acquires the ${lock.name} with fencing token ${lock.fencingToken}`);
    if (!lock.isHeld) {
      throw new Violation(
        "lease-safety",
        `client ${this.#id} acquired the ${lock.name} with an overdue lease`,
      );
    }
    if (this.#isStopping && lock.name === LOCK) this.#goals.delete("acquire the lock");
    await this.#hold(lock, this.#isStopping ? 0 : this.#random.next() * ttlMs);
  }

  /**
   * Calls `elect()` with a function that writes once and then returns or throws. `elect()` must pass on that
   * result or error, unless the leadership had already ended.
   */
  async #leadOnce(client: Client, ttlMs: number): Promise<void> {
    const ending = this.#random.chance(0.5) ? "done" : new Error("a bug in the leader's function");
    let hasEndedAsLeader = false;
    const outcome = await this.#elect(client, LOCK, ttlMs, async (lock) => {
      if (hasEndedAsLeader) {
        throw new Violation("no-crash", `elect() of client ${this.#id} ignored ${ending}`);
      }
      await this.#writeAsLeader(client, lock);
      hasEndedAsLeader = lock.isHeld;
      if (ending instanceof Error) throw ending;
      return ending;
    }).catch((error) => error);
    if (outcome instanceof Violation) throw outcome;
    if (outcome === ending && hasEndedAsLeader) return;
    throw new Violation("no-crash", `elect() of client ${this.#id} ended with ${outcome}`);
  }

  /** Campaigns for the life of the process. Once faults have ended, each leader returns to give the next its turn. */
  async #campaign(client: Client): Promise<void> {
    const result = await this.#elect(client, ELECTION, this.#randomTtlMs(), async (lock) => {
      do {
        await pause(this.platform, this.#random.next() * MAX_THINK_MS, lock.signal);
        await this.#writeAsLeader(client, lock);
      } while (!this.#isStopping);
      return "done";
    });
    if (result !== "done") {
      throw new Violation("no-crash", `elect() of client ${this.#id} ended with ${result}`);
    }
    this.#goals.delete("lead the election");
  }

  /**
   * Calls `elect()` with `lead` as the leader's function, and checks the lock each time the client becomes
   * the leader.
   */
  #elect(client: Client, name: string, ttlMs: number, lead: (lock: Lock) => Promise<string>) {
    return client.elect(name, async (lock) => {
      try {
        await this.#holdLock(lock, ttlMs);
        if (!this.#isStopping && this.#random.chance(0.3)) await this.#writeWhileOffline(client, lock, ttlMs);
        return await lead(lock);
      } catch (error) {
        if (error instanceof Violation) this.#fail(error); // `elect()` would ignore it after a loss
        throw error;
      } finally {
        // The leadership ends with this function, and work that it has left behind must be told.
        this.platform.after(0, () => this.#requireAborted(lock));
      }
    }, { ttlMs });
  }

  /**
   * Writes a key, fenced by `lock`. A failure is rethrown in one of the ways that applications do it: as
   * drafty's error, as an error with drafty's error as its `cause`, or as another library's own abort error.
   */
  async #writeAsLeader(client: Client, lock: Lock): Promise<void> {
    const value = this.#world.checker.store.leases.createFencedValue(lock);
    // Without the signal, the client still retries after the lock is lost, and the cluster must reject that.
    const signal = this.#random.chance(0.5) ? lock.signal : undefined;
    // With the default settings, a write in an outage times out before the lease is lost.
    const timeoutMs = this.#random.chance(0.5) ? TTL_MS.min / 2 : undefined;
    try {
      await client.put(this.#randomKey(), value, { fence: lock, signal, timeoutMs });
      this.counts.ok++;
    } catch (cause) {
      if (cause instanceof ClientError && cause.reason === "lockNotHeld") this.#requireAborted(lock);
      if (this.#random.chance(0.3)) throw cause;
      throw signal?.aborted ? new Error("canceled") : new Error("could not save", { cause });
    }
  }

  /**
   * Goes offline and starts a fenced write, which is thereby delayed until about when the lock expires.
   * Random faults rarely hit a leader in mid-write.
   */
  async #writeWhileOffline(client: Client, lock: Lock, ttlMs: number): Promise<void> {
    this.#goOffline(Math.ceil(this.#random.between(0.5, 1.5) * ttlMs));
    const value = this.#world.checker.store.leases.createFencedValue(lock);
    await client.put(this.#randomKey(), value, { fence: lock, timeoutMs: 3 * MAX_FAULT_MS });
  }

  async #register(client: Client): Promise<void> {
    await keepRegistered(
      client,
      {
        ...this.#registration,
        ttlMs: this.#randomTtlMs(),
        signal: new AbortController().signal,
        log: (line) => this.#log(`logs: ${line}`),
      },
      { sleep: (ms, signal) => pause(this.platform, ms, signal) },
    );
    throw new Violation("no-crash", `the registration of client ${this.#id} has ended`);
  }

  async #lease(client: Client): Promise<void> {
    if (!this.#goals.has("keep a lease beyond its TTL")) return;
    const ttlMs = this.#isStopping ? TTL_MS.min : this.#randomTtlMs();
    const lease = await this.#unlessUnavailable(client.lease({ ttlMs }));
    if (lease === undefined) return;
    this.#log(`is granted lease ${lease.id} with a TTL of ${lease.ttlMs} ms`);
    if (await this.#unlessUnavailable(client.put(this.#randomKey(), "leased", { lease })) !== undefined) {
      await this.#hold(lease, this.#random.between(1, 2) * lease.ttlMs);
      if (this.#isStopping && lease.isAlive) this.#goals.delete("keep a lease beyond its TTL");
    }
    const revoked = lease.revoke();
    this.#requireAborted(lease);
    await revoked;
  }

  /**
   * Throws unless the signal of a lease or lock is aborted. Called as soon as the client has given up or lost
   * the lease or lock, before a revocation can have reached a node.
   */
  #requireAborted({ signal }: Lease | Lock): void {
    if (signal.aborted) return;
    throw new Violation(
      "lease-safety",
      `client ${this.#id} has given up a lease without aborting its signal`,
    );
  }

  async #hold(claim: Lease | Lock, forMs: number): Promise<void> {
    this.#world.checker.store.leases.add(this.#id, claim);
    this.counts.ok++;
    await pause(this.platform, forMs, claim.signal);
    const isLostSilently = () => !claim.signal.aborted && !("isHeld" in claim ? claim.isHeld : claim.isAlive);
    if (!isLostSilently()) return;
    await pause(this.platform, SIGNAL_DELAY_MS);
    if (isLostSilently()) {
      throw new Violation(
        "lease-safety",
        `client ${this.#id} has an overdue lease whose signal is not aborted`,
      );
    }
  }

  async #observe(client: Client): Promise<void> {
    let previous = "";
    for await (const holder of client.observe(LOCK)) {
      if (holder === undefined) continue;
      if (holder.fencingToken <= previous) {
        throw new Violation(
          "mutual-exclusion",
          `client ${this.#id} observed fencing token ${holder.fencingToken} after ${previous}`,
        );
      }
      previous = holder.fencingToken;
    }
  }

  #randomTtlMs(): number {
    return Math.ceil(this.#random.between(TTL_MS.min, TTL_MS.max));
  }

  // ------------------------------------------------------------------------------------------ watches

  #randomKey(): string {
    return PREFIX + this.#random.below(KEY_COUNT);
  }

  /**
   * Commits a transaction on random keys. Sometimes opens a watch just before, and checks that the watch sees
   * the write.
   */
  async #write(client: Client): Promise<void> {
    if (this.#isStopping) return;
    const key = this.#randomKey();
    using watcher = this.#random.chance(0.2) ? client.watch({ keys: [key] }) : undefined;
    const write = client.atomic().delete(this.#randomKey()).set(key, `${this.counts.ok}`);
    const result = await this.#unlessUnavailable(write.commit());
    if (result === undefined) return;
    this.counts.ok++;
    if (watcher === undefined || !result.ok) return;
    try {
      for await (const { version } of watcher) {
        if (version === result.version) return;
        if (version < result.version) continue;
        throw new Violation(
          "watch-completeness",
          `a new watch of client ${this.#id} missed its own write, entry ${toIndex(result.version)}`,
        );
      }
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
    }
  }

  /** Either resumes the previous watch, or mirrors the keys from their current contents. */
  async #watch(client: Client): Promise<void> {
    const { store } = this.#world.checker;
    const after = this.#random.chance(0.5) ? this.#resumeAfter : undefined;
    const checkAfter = (version: string) => new WatchChecker(store, this.#id, isWatched, toIndex(version));
    const mirror = new Map<string, string>();
    using watcher = client.watch({ prefix: PREFIX }, after === undefined ? { initial: true } : { after });
    this.#watchChecker = after === undefined ? undefined : checkAfter(after);
    try {
      for await (const { initial, version, events } of watcher.batches()) {
        // Meanwhile the watch prefetches, which must not move `resumeAfter` past this batch.
        if (!this.#isStopping && this.#random.chance(0.1)) await this.#think();
        for (const { kind, key, value } of events) {
          if (kind === "set") mirror.set(key.toHex(), value.toHex());
          else mirror.delete(key.toHex());
        }
        if (initial) {
          this.#watchChecker = checkAfter(version);
          this.#watchChecker.onContents(mirror);
          continue;
        }
        this.#resumeAfter = watcher.resumeAfter;
        this.#watchChecker?.onProgress(toIndex(this.#resumeAfter));
        const changes = events.map(({ kind, key, value, encoding }) => ({
          ...NO_REVISIONS,
          kind,
          key,
          value,
          encoding,
        }));
        this.#watchChecker?.onEvent({ version: toIndex(version), changes, more: false, compactedVersion: 0 });
      }
    } catch (error) {
      if (error instanceof CompactedError && after !== undefined) return this.#resumeAfter = undefined;
      if (!(error instanceof ClientError)) throw error;
      throw new Violation("watch-completeness", `the watch of client ${this.#id} failed with ${error}`);
    }
    throw new Violation("watch-completeness", `the watch of client ${this.#id} ended without an error`);
  }
}

function isWatched({ database, key }: { readonly database: string; readonly key: string }): boolean {
  return database === "" && key.startsWith(PREFIX_HEX);
}

function toIndex(version: string): number {
  return parsePoint("after", version).version ?? 0;
}
