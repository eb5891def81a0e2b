/**
 * Records the latest failure per server, to explain timeouts, and how long an outage has lasted. It is shared
 * by all of a client's requests, because most only wait while one searches for the leader. A request's error
 * omits failures that predate it.
 *
 * @module
 */
import { type Attempt, isNotLeader, isSlow, isUnresponsive } from "./retry_policy.ts";
import { formatServerAddress } from "../transport/platform.ts";
import {
  type ClientError,
  NoLeaderError,
  NoSpaceError,
  OutcomeUnknownError,
  TimeoutError,
  UnreachableError,
} from "../../calls/mod.ts";

/**
 * Once an attempt has been pending for this long, the wait itself is reported as the cause of a delay,
 * instead of the failures that preceded the attempt.
 */
export const SIGNIFICANT_WAIT_MS = 500;

/**
 * An outage counts as over after this long without a failed attempt, since the cluster may have recovered
 * unnoticed.
 */
const OUTAGE_GAP_MS = 5_000;

interface AttemptError {
  readonly kind:
    | "unreachable"
    | "connecting"
    | "fatal"
    | "noResponse"
    | "slow"
    | "tooManyConnections"
    | "redirected"
    | "noLeader"
    | "noSpace"
    | "rejected";
  readonly text: string;
  /** The `reason` of the node's error response, if any. For a rejection without one, its code. */
  readonly reason?: string;
  /** Whether the server sent nothing in time. */
  readonly isSilent?: boolean;
  /** The target of a redirect. */
  readonly leader?: { readonly node: number; readonly address: string };
  readonly atMs: number;
}

export interface FailureSummary {
  /** A human-readable account of the failures, with the servers' addresses. */
  readonly description: string;
  /** Identifies each server's failure, so that a change of cause can be noticed. */
  readonly causes: readonly string[];
}

export class AttemptErrors {
  readonly #byServer = new Map<string, AttemptError>();
  #outageStartMs = 0;
  /**
   * When the latest failed attempt of the current outage was recorded. -Infinity once an attempt has found a
   * node that can serve requests.
   */
  #outageLastMs = -Infinity;

  /** Records a failed attempt, or clears the server's entry after a successful one. */
  record(server: string, attempt: Attempt, nowMs: number): void {
    const failure = toAttemptError(attempt, nowMs);
    this.#byServer.delete(server); // deleting first keeps the map in chronological order
    if (failure !== undefined) this.#byServer.set(server, failure);
    this.#outageStartMs = nowMs - this.outageMs(nowMs);
    this.#outageLastMs = isNotLeader(attempt) ? nowMs : -Infinity;
  }

  /**
   * How long the current outage has lasted, that is, for how long no attempt has found a node that can serve
   * requests. 0 if there is no outage.
   */
  outageMs(nowMs: number): number {
    return nowMs - this.#outageLastMs > OUTAGE_GAP_MS ? 0 : nowMs - this.#outageStartMs;
  }

  /** Whether `server`, or by default any server, has failed at or after `sinceMs`. */
  hasFailedSince(sinceMs: number, server?: string): boolean {
    const attemptErrors = server === undefined ? [...this.#byServer.values()] : [this.#byServer.get(server)];
    return attemptErrors.some((failure) => failure !== undefined && failure.atMs >= sinceMs);
  }

  clear(): void {
    this.#byServer.clear();
  }

  /** Summarizes the failures at or after `sinceMs`, if there are any. */
  summarize(sinceMs: number): FailureSummary | undefined {
    const recent = new Map([...this.#byServer].filter(([, { atMs }]) => atMs >= sinceMs));
    if (recent.size === 0) return undefined;
    const failures = [...recent.values()];
    const causes = failures.map(identifyCause);
    // If the leader is down, report only that instead of every server's failure. Until their election
    // timeout, the followers all just redirect to the dead leader, or fail to forward to it.
    const leader = failures.findLast(({ kind }) => kind === "redirected" || kind === "noLeader")?.leader;
    const atLeader = leader && recent.get(leader.address);
    const isLeaderReached = failures.some(({ kind }) =>
      kind === "slow" || kind === "noSpace" || kind === "rejected"
    );
    if (
      leader !== undefined && !isLeaderReached && (atLeader?.kind === "unreachable" || atLeader?.isSilent)
    ) {
      const description =
        `the leader, node ${leader.node}, is down or unreachable at ${leader.address}${atLeader.text}`;
      return { description, causes };
    }
    return { description: [...recent].map(([server, { text }]) => server + text).join(", "), causes };
  }

  /** Builds the timeout error for a request that started at `sinceMs`. */
  timedOut(timeoutMs: number, sinceMs: number, mayHaveTakenEffect: boolean): ClientError {
    const attemptErrors = [...this.#byServer].filter(([, { atMs }]) => atMs >= sinceMs);
    const after = `after ${timeoutMs / 1_000} s${formatAttemptErrors(attemptErrors)}`;
    const kinds = new Set(attemptErrors.map(([, { kind }]) => kind));
    if (mayHaveTakenEffect) {
      return new OutcomeUnknownError(
        `timed out ${after}, outcome unknown: the write may have taken effect; check before retrying`,
      );
    }
    const denial = "nothingChanged";
    const blocked = attemptErrors.findLast(([, { kind }]) => kind === "noSpace")?.[1];
    if (blocked !== undefined) {
      return new NoSpaceError(
        blocked.reason === undefined
          ? {
            problem: `disk still full ${after}`,
            denial,
            advice: "see the leader's log for how to free space",
          }
          : { problem: `the leader still cannot write ${after}`, denial, advice: "see its log for the fix" },
        blocked.reason,
      );
    }
    // Check for the connection limit before looking at redirects. Followers still redirect to a leader that
    // is at its limit, which the code below would report as "no leader".
    if (kinds.has("tooManyConnections") && !kinds.has("noLeader")) {
      return new UnreachableError(
        {
          problem: `too many connections ${after}`,
          denial,
          advice: "close some clients, or raise the limit",
        },
        "tooManyConnections",
      );
    }
    // If the last attempt reached a live node that was merely slow, earlier "no leader" responses are
    // outdated.
    const isAccepted = attemptErrors.at(-1)?.[1].kind === "slow";
    if (!isAccepted && (kinds.has("noLeader") || kinds.has("redirected"))) {
      if (!kinds.has("noLeader")) {
        return new NoLeaderError(
          `no leader served the request ${after}: the node named as leader is down, overloaded or unreachable from here`,
        );
      }
      const responses = attemptErrors.filter(([, { kind }]) => kind === "noLeader" || kind === "redirected");
      if (responses.every(([, { reason }]) => reason === "bootstrapping")) {
        return new NoLeaderError(
          `no leader ${after}: the nodes that responded have no data; if the cluster has run before, check ` +
            "their data paths and mounts; a new one waits for all its members, and may need to be bootstrapped",
          "bootstrapping",
        );
      }
      return new NoLeaderError(
        `no leader ${after}: a majority of the nodes must be running and able to reach each other`,
      );
    }
    if (
      kinds.has("connecting") && [...kinds].every((kind) => kind === "connecting" || kind === "unreachable")
    ) {
      return new UnreachableError(
        `cannot reach the cluster ${after}: check the hosts and firewalls, or raise the timeout if DNS or the network is slow`,
        "connectTimeout",
      );
    }
    if (kinds.size === 1 && kinds.has("unreachable")) {
      return new UnreachableError(
        `cannot reach the cluster ${after}: start the nodes, or check the addresses`,
      );
    }
    return new TimeoutError({ problem: `timed out ${after}`, denial });
  }
}

/** Returns the same string for failures with the same cause, even if their durations or node ids differ. */
function identifyCause({ kind, text, reason = "", isSilent }: AttemptError): string {
  // A dead host causes a response timeout first, and connect timeouts after that. Treat both as one cause.
  if (isSilent) return "silence";
  if (kind !== "unreachable") return `${kind} ${reason}`;
  // Use the error's text as the cause, since nothing else tells a refused connection from a dropped one.
  // Strip the numbers, so that failures that differ only in an address or a duration count as the same cause.
  return text.replaceAll(/[\d.]+/g, "");
}

/**
 * Formats each server's failure as a suffix for an error message, such as " (127.0.0.1:9001: connection
 * refused, 127.0.0.1:9002: no leader)". Empty if there are no failures.
 */
function formatAttemptErrors(
  attemptErrors: readonly (readonly [server: string, failure: AttemptError])[],
): string {
  if (attemptErrors.length === 0) return "";
  return ` (${attemptErrors.map(([server, { text }]) => server + text).join(", ")})`;
}

function toAttemptError(attempt: Attempt, atMs: number): AttemptError | undefined {
  if (attempt.kind === "unreachable" && attempt.atConnectionLimit) {
    return { kind: "tooManyConnections", text: `: ${attempt.reason}`, atMs };
  }
  if (attempt.kind === "unreachable" && isUnresponsive(attempt)) {
    return { kind: "connecting", text: `: ${attempt.reason}`, isSilent: true, atMs };
  }
  if (attempt.kind !== "responded") {
    const kind = isSlow(attempt) ? "slow" : attempt.kind;
    return { kind, text: `: ${attempt.reason}`, isSilent: isUnresponsive(attempt), atMs };
  }
  const { response } = attempt;
  if (response.type === "RedirectResponse") {
    const { leader: node, host, clientPort: port } = response;
    const leader = { node, address: formatServerAddress({ host, port }) };
    return { kind: "redirected", text: `: redirected to node ${node}`, leader, atMs };
  }
  if (response.type !== "ErrorResponse") return undefined;
  const { code, message, reason } = response;
  if (code === "noLeader") return { kind: "noLeader", text: ": no leader", reason, atMs };
  if (code !== "noSpace") return { kind: "rejected", text: `: ${message}`, reason: reason || code, atMs };
  return reason === ""
    ? { kind: "noSpace", text: ": disk full", atMs }
    : { kind: "noSpace", text: `: ${message}`, reason, atMs };
}
