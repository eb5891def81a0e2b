/**
 * Remembers what failed in the last attempt at each server, so that the final error says where to look. All requests of
 * a client share this, because most of them wait while one looks for the leader. A request is not told of failures from
 * before its start.
 *
 * @module
 */
import type { Attempt } from "./retry_policy.ts";
import {
  type ClientError,
  NoLeaderError,
  NoSpaceError,
  OutcomeUnknownError,
  TimeoutError,
  UnreachableError,
} from "../errors.ts";

interface Trouble {
  readonly kind:
    | "unreachable"
    | "hopeless"
    | "unanswered"
    | "tooManyConnections"
    | "redirected"
    | "noLeader"
    | "noSpace"
    | "refused";
  readonly text: string;
  /** The word of the node for it, where its code does not say all. */
  readonly reason?: string;
  readonly atMs: number;
}

export class Troubles {
  readonly #byServer = new Map<string, Trouble>();

  /** Notes the result of an attempt at this server at `nowMs`: a failure, or a success that clears the last failure. */
  note(server: string, attempt: Attempt, nowMs: number): void {
    const trouble = troubleOf(attempt, nowMs);
    this.#byServer.delete(server); // so that the newest is the last
    if (trouble !== undefined) this.#byServer.set(server, trouble);
  }

  /** Whether this server failed at `sinceMs` or later; without a name, whether any did. */
  isKnownSince(sinceMs: number, server?: string): boolean {
    const troubles = server === undefined ? [...this.#byServer.values()] : [this.#byServer.get(server)];
    return troubles.some((trouble) => trouble !== undefined && trouble.atMs >= sinceMs);
  }

  clear(): void {
    this.#byServer.clear();
  }

  /** The error for a request that began at `sinceMs` and whose time is up. */
  timedOut(timeoutMs: number, sinceMs: number, mayHaveTakenEffect: boolean): ClientError {
    const troubles = [...this.#byServer].filter(([, { atMs }]) => atMs >= sinceMs);
    const after = `after ${timeoutMs / 1_000} s${listOf(troubles)}`;
    const kinds = new Set(troubles.map(([, { kind }]) => kind));
    if (mayHaveTakenEffect) {
      return new OutcomeUnknownError(
        `timed out ${after}, outcome unknown: the write may have taken effect; ` +
          "look what is there before you write again",
      );
    }
    const blocked = troubles.findLast(([, { kind }]) => kind === "noSpace")?.[1];
    if (blocked !== undefined) {
      return new NoSpaceError(
        blocked.reason === undefined
          ? `the disk is full ${after}: nothing was changed; the leader's log says how to make room`
          : `the leader cannot write ${after}: nothing was changed; its log says what to do`,
        blocked.reason,
      );
    }
    // Followers still redirect to a leader that is at its connection limit.
    if (kinds.has("tooManyConnections") && !kinds.has("noLeader")) {
      return new UnreachableError(
        `too many connections ${after}: nothing was changed; close some clients, or raise the limit`,
        "tooManyConnections",
      );
    }
    if (kinds.has("noLeader") || kinds.has("redirected")) {
      const responses = troubles.filter(([, { kind }]) => kind === "noLeader" || kind === "redirected");
      if (responses.every(([, { reason }]) => reason === "bootstrapping")) {
        return new NoLeaderError(
          `no leader ${after}: the nodes that responded have no data yet, and a new cluster waits for all its ` +
            "members; start the remaining nodes",
          "bootstrapping",
        );
      }
      return new NoLeaderError(`no leader ${after}: a majority of the nodes must run and reach each other`);
    }
    if (kinds.size === 1 && kinds.has("unreachable")) {
      return new UnreachableError(
        `cannot reach the cluster ${after}: start the nodes, or check the addresses`,
      );
    }
    return new TimeoutError(`no answer ${after}: nothing was changed`);
  }
}

/** " (127.0.0.1:9001: connection refused, 127.0.0.1:9002 knows no leader)" */
function listOf(troubles: readonly (readonly [server: string, trouble: Trouble])[]): string {
  if (troubles.length === 0) return "";
  return ` (${troubles.map(([server, { text }]) => server + text).join(", ")})`;
}

function troubleOf(attempt: Attempt, atMs: number): Trouble | undefined {
  if (attempt.kind === "unreachable" && attempt.atConnectionLimit) {
    return { kind: "tooManyConnections", text: `: ${attempt.reason}`, atMs };
  }
  if (attempt.kind !== "answered") return { kind: attempt.kind, text: `: ${attempt.reason}`, atMs };
  const { response } = attempt;
  if (response.type === "RedirectResponse") {
    return { kind: "redirected", text: ` names node ${response.leader}`, atMs };
  }
  if (response.type !== "ErrorResponse") return undefined;
  const { code, message, reason } = response;
  if (code === "noLeader") return { kind: "noLeader", text: " knows no leader", reason, atMs };
  if (code !== "noSpace") return { kind: "refused", text: `: ${message}`, atMs };
  return reason === ""
    ? { kind: "noSpace", text: " has no room", atMs }
    : { kind: "noSpace", text: `: ${message}`, reason, atMs };
}
