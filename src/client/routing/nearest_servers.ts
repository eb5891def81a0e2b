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
 * The shortest of this many pings is the current response time. One alone may have met a pause, or a new
 * connection.
 */
const RECENT_PING_COUNT = 3;
/** The shortest of this many is the distance, which load does not inflate. */
const KEPT_PING_COUNT = 30;
/** A node that responds this much later than its distance explains is slow, and not just busy. */
const TOLERATED_DELAY_MS = 25;
/** A server is clearly worse than another if it takes this many times as long, plus the margin. */
const CLEAR_FACTOR = 2;
const CLEAR_MARGIN_MS = 0.5;
/**
 * A read is late if it takes this many round trips to the farthest server, plus the margin. It needs at most
 * three.
 */
const LATE_READ_ROUND_TRIPS = 3;
const LATE_READ_MARGIN_MS = 100;
/** After this many late or failed reads in a row, a server is not preferred for `AVOID_MS`. */
const MAX_BAD_READS = 3;
const AVOID_MS = 5_000;

/** What is known about one server. Until there are enough pings, it is neither skipped nor preferred. */
class ServerTimes {
  /** Infinity while a ping is in flight. */
  pingAtMs = -Infinity;
  /** What a request to it takes now. */
  recentMs = Infinity;
  /** What a request to it takes at best. */
  bestCaseMs = 0;
  /** The shortest of the kept pings. */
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

  /** The server is skipped until it responds again. */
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
   * Only the servers that have been chosen before, so that a client which reads once needs one connection.
   */
  readonly #times = new Map<ServerAddress, ServerTimes>();

  constructor(servers: Servers, platform: Pick<EventPlatform, "now" | "random">) {
    this.#servers = servers;
    this.#platform = platform;
  }

  /** Returns one of `candidates`, which must not be empty, and pings those that are due. */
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

  /** @param durationMs Infinity if the server has failed or rejected the read */
  recordRead(server: ServerAddress, durationMs: number): void {
    const times = this.#times.get(server);
    if (times === undefined) return;
    let farthestMs = 0;
    for (const { distanceMs } of this.#times.values()) farthestMs = Math.max(farthestMs, distanceMs);
    const isBad = durationMs > LATE_READ_ROUND_TRIPS * farthestMs + LATE_READ_MARGIN_MS;
    times.badReadCount = isBad ? times.badReadCount + 1 : 0;
    if (times.badReadCount >= MAX_BAD_READS) times.avoidUntilMs = this.#servers.cachedNowMs + AVOID_MS;
  }

  /** If every server is bad, the fault lies elsewhere, such as in the query or the leader. */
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
