/**
 * Chooses the server for a read that any node can serve.
 *
 * With a node in each of three zones, a random choice sends two reads in three to another zone. Always
 * choosing the quickest node would be as bad within one zone: all reads would go to whichever happened to
 * win. So reads are spread over all servers but those that are clearly farther or slower than another.
 *
 * A read says little about distance, because it includes the node's own round trip to the leader. Pings are
 * timed instead. They are sent only along with reads, so an idle client sends none.
 *
 * A server is skipped if its best case is clearly worse than what another takes now. Suppose that three
 * servers once responded in 0.2 ms, and under load now take 1, 10 and 15 ms. None is skipped, since any of
 * them could be the quickest. One that has never responded in less than 40 ms is skipped.
 *
 * A node can also respond to pings quickly and still serve reads badly, because it lags or has no leader.
 * Preferring it would then make every read slow. So reads go to the farther servers for a while if the nearer
 * ones keep failing them.
 *
 * @module
 */
import type { EventPlatform } from "../transport/event_platform.ts";
import type { ServerAddress } from "../transport/platform.ts";
import { NO_DEADLINE, type Servers } from "./servers.ts";

const PING_INTERVAL_MS = 1_000;
/**
 * A server's current response time is the shortest of this many latest pings. A single ping may have been
 * delayed by a pause, or by opening a new connection.
 */
const RECENT_PING_COUNT = 3;
/**
 * How many ping times are kept per server. The shortest of them estimates the server's network distance,
 * which load does not inflate.
 */
const KEPT_PING_COUNT = 30;
/**
 * How much longer than its shortest kept ping a server's recent pings may take while it counts as merely
 * busy. Any delay beyond this raises its best-case response time, and so can get it skipped.
 */
const TOLERATED_DELAY_MS = 25;
/**
 * A server is skipped as clearly worse if its best-case response time exceeds the quickest server's current
 * response time multiplied by this factor, plus `CLEAR_MARGIN_MS`.
 */
const CLEAR_FACTOR = 2;
const CLEAR_MARGIN_MS = 0.5;
/**
 * A read counts as late if it takes longer than this many round trips to the farthest server, plus
 * `LATE_READ_MARGIN_MS`. A healthy read needs at most three round trips.
 */
const LATE_READ_ROUND_TRIPS = 3;
const LATE_READ_MARGIN_MS = 100;
/** After this many late or failed reads in a row, a server is not preferred for `AVOID_MS`. */
const MAX_BAD_READS = 3;
const AVOID_MS = 5_000;

/**
 * The ping times and read failures of one server, which decide whether it is chosen for reads. Until there
 * are enough pings, their times cause the server to be neither skipped nor preferred.
 */
class ServerTimes {
  /** When the next ping is due. Infinity while a ping is in flight. */
  pingAtMs = -Infinity;
  /**
   * The server's current response time: the shortest of its latest few pings. Infinity until there are enough
   * pings, and after a failed ping.
   */
  recentMs = Infinity;
  /**
   * The response time that the server can be expected to reach at best: its shortest kept ping, or `recentMs`
   * less `TOLERATED_DELAY_MS` if that is longer. 0 until there are enough pings, and Infinity after a failed
   * ping.
   */
  bestCaseMs = 0;
  /** The server's shortest kept ping time, which estimates the network round trip without load. */
  distanceMs = 0;
  badReadCount = 0;
  avoidUntilMs = -Infinity;
  #timesMs: number[] = [];

  record(timeMs: number, nowMs: number): void {
    this.#timesMs = [...this.#timesMs, timeMs].slice(-KEPT_PING_COUNT);
    const hasEnough = this.#timesMs.length >= RECENT_PING_COUNT;
    this.pingAtMs = hasEnough ? nowMs + PING_INTERVAL_MS : nowMs;
    if (!hasEnough) return;
    this.recentMs = Math.min(...this.#timesMs.slice(-RECENT_PING_COUNT));
    this.distanceMs = Math.min(...this.#timesMs);
    this.bestCaseMs = Math.max(this.distanceMs, this.recentMs - TOLERATED_DELAY_MS);
  }

  /**
   * Records a failed ping. Until the server responds again, it is skipped in favor of servers whose pings
   * succeed.
   */
  recordFailure(nowMs: number): void {
    this.pingAtMs = nowMs + PING_INTERVAL_MS;
    this.recentMs = Infinity;
    this.bestCaseMs = Infinity;
  }
}

export class NearestServers {
  readonly #servers: Servers;
  readonly #platform: Pick<EventPlatform, "now" | "random">;
  /**
   * The measurements of each server. Only servers that have been chosen for a read are listed and pinged, so
   * that a client which reads once needs only one connection.
   */
  readonly #times = new Map<ServerAddress, ServerTimes>();

  constructor(servers: Servers, platform: Pick<EventPlatform, "now" | "random">) {
    this.#servers = servers;
    this.#platform = platform;
  }

  /**
   * Chooses the server for a read from `candidates`, which must not be empty, preferring near ones. Also
   * pings the candidates whose next ping is due.
   */
  choose(candidates: readonly ServerAddress[]): ServerAddress {
    let quickestMs = Infinity;
    for (const server of candidates) {
      const times = this.#times.get(server);
      if (times === undefined) continue;
      if (times.pingAtMs <= this.#servers.cachedNowMs) this.#ping(server, times);
      quickestMs = Math.min(quickestMs, times.recentMs);
    }
    const limitMs = CLEAR_FACTOR * quickestMs + CLEAR_MARGIN_MS;
    // `nearest` is never empty: the quickest server has `bestCaseMs <= recentMs`, which is within the limit.
    const nearest = candidates.filter((server) => (this.#times.get(server)?.bestCaseMs ?? 0) <= limitMs);
    // Avoid servers whose recent reads were slow or failed, but only if some candidates are farther away than
    // others. If all are equally near, slow reads are more likely due to load, and avoiding one server would
    // concentrate that load on the rest.
    const choices = nearest.length === candidates.length ? nearest : this.#avoidBadReads(nearest, candidates);
    const chosen = choices[Math.floor(this.#platform.random() * choices.length)]!;
    if (!this.#times.has(chosen)) this.#times.set(chosen, new ServerTimes());
    return chosen;
  }

  /**
   * Records how long a read at `server` took, so that a server whose reads keep failing or being late can be
   * avoided for a while.
   *
   * @param durationMs Infinity if the server has failed or rejected the read
   */
  recordRead(server: ServerAddress, durationMs: number): void {
    const times = this.#times.get(server);
    if (times === undefined) return;
    let farthestMs = 0;
    for (const { distanceMs } of this.#times.values()) farthestMs = Math.max(farthestMs, distanceMs);
    const isBad = durationMs > LATE_READ_ROUND_TRIPS * farthestMs + LATE_READ_MARGIN_MS;
    times.badReadCount = isBad ? times.badReadCount + 1 : 0;
    if (times.badReadCount >= MAX_BAD_READS) times.avoidUntilMs = this.#servers.cachedNowMs + AVOID_MS;
  }

  /**
   * Returns the servers to choose from, without those that are being avoided for late or failed reads: the
   * rest of `nearest`, or failing that, the rest of `candidates`. If every server is being avoided, returns
   * `nearest`, since the fault then lies elsewhere, such as in the query or the leader.
   */
  #avoidBadReads(nearest: ServerAddress[], candidates: readonly ServerAddress[]): ServerAddress[] {
    const isGood = (server: ServerAddress) =>
      (this.#times.get(server)?.avoidUntilMs ?? -Infinity) <= this.#servers.cachedNowMs;
    return [nearest.filter(isGood), candidates.filter(isGood)].find(({ length }) => length > 0) ?? nearest;
  }

  #ping(server: ServerAddress, times: ServerTimes): void {
    if (this.#servers.isClosed) return;
    const sentMs = this.#platform.now();
    times.pingAtMs = Infinity;
    this.#servers.attempt(server, { type: "PingRequest" }, NO_DEADLINE, (outcome) => {
      const nowMs = this.#platform.now();
      if (outcome.kind === "responded") times.record(nowMs - sentMs, nowMs);
      else times.recordFailure(nowMs);
    });
  }
}
