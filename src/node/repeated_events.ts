/**
 * Names the events that others can cause again and again: a node that does not hear its leader asks for votes four
 * times a second. The log shows such an event once and then counts it.
 *
 * @module
 */
import type { ReplicaEvent } from "../replica/mod.ts";

/** The kind by which equal events are counted; undefined for an event that the log always shows. */
export function repeatedKindOf(event: ReplicaEvent): string | undefined {
  switch (event.kind) {
    case "ignored":
      return `${event.type}: ${event.reason.replace(/\d+/g, "N")}`;
    case "voteRefused":
      return `${event.preVote ? "pre-vote" : "vote"} of ${event.to}: ${event.reason}`;
    case "entriesRejected":
      return `entries of ${event.from}: ${event.reason}`;
    case "snapshotRefused":
      return `snapshot of ${event.from}`;
    case "clockJump":
      return `clock jump ${event.direction}`;
    case "logUnreadable":
    case "snapshotUnreadable":
    case "snapshotFailed":
    case "transferFailed":
      return event.kind;
    default:
      return undefined;
  }
}
