/**
 * What a leader knows of one follower (Figure 2, "volatile state on leaders"), and how it feeds it.
 *
 * A follower starts in `probe`: the leader does not know where the logs agree, and sends one request at a time
 * until one fits. Then it is in `replicate`: new entries are sent at once, without waiting for the answers of
 * those before, up to a window. A refusal, which says that something was lost or overtaken, goes back to
 * `probe`. Heartbeats carry the consistency check too, so a loss is found within one heartbeat.
 *
 * A follower that lacks entries which the leader's log no longer holds is in `snapshot`. The leader sends it a snapshot
 * piece by piece, the next piece when the follower has answered the last. When the follower has it all, the leader
 * probes it again.
 *
 * @module
 */
import { newReadings, type Readings } from "../time/clock_readings.ts";

/** A leader's view of one follower. */
export interface Progress {
  /** The index of the next entry to send. */
  nextIndex: number;
  /** The highest index known to be on the follower, and durable there. */
  matchIndex: number;
  mode: "probe" | "replicate" | "snapshot";
  /**
   * In `probe`: whether a request with entries is under way. If it is lost, the answer to the next heartbeat, which is
   * empty, sets things going again. So the leader sends a dead follower its backlog once, not every time.
   */
  probeSent: boolean;
  /** In `replicate`: the unanswered requests with entries, oldest first, and the bytes in all of them. */
  inflight: Inflight[];
  inflightBytes: number;
  /** In `snapshot`: the one that is being sent. */
  transfer: SnapshotTransfer | undefined;
  /** The newest round of leadership checks that the follower has answered. */
  readRound: number;
  /**
   * How many feature levels it knows, by its newest answer. Other messages under its id may come from a second process, or
   * from before it went back to an older version.
   */
  level: number | undefined;
  /** Whether clients watch its state, as it said last. */
  isWatched: boolean;
  /** The `leaderCommit` of the last request to it. */
  sentCommitIndex: number;
  /** When the follower was last heard from. */
  heardMs: number;
  /** When it was first asked for an answer after that; not after `heardMs` while it owes none. */
  askedMs: number;
  /** When it last showed the hash that it was asked for. One with a backlog has not applied that entry yet. */
  keptUpMs: number;
  /** When it was last sent entries from the disk. */
  unloadedSentMs: number;
  /** The readings of its clock. */
  readonly readings: Readings;
  /**
   * Answers to requests of earlier rounds do not count. They may come from an earlier life of a follower that has begun
   * with an empty disk since.
   */
  readonly sinceRound: number;
  /** The first round since the follower or the leader has another address; 0 if neither has moved. */
  movedRound: number;
  /**
   * Set when the follower has said that its log ends before what it has acknowledged. `round` began when `matchIndex`
   * was already acknowledged. If the follower says the same in this round or a later one, it has forgotten entries.
   */
  doubt: { readonly round: number; readonly matchIndex: number } | undefined;
  /** The follower's pending rejoin request, and the heartbeat round that a quorum must acknowledge first. */
  rejoin: { readonly requestRound: number; readonly heartbeatRound: number } | undefined;
  /** For a learner: the index that it must reach in the present pass of catching up, and when that pass began. */
  catchUp: { upTo: number; beganMs: number };
  /** For a removed member: until when the leader still tells it so. */
  leavesMs: number | undefined;
  readonly comparison: StateComparison;
}

interface Inflight {
  readonly lastIndex: number;
  readonly bytes: number;
}

/** How a follower's state compares with the leader's (`divergence.ts`). */
export interface StateComparison {
  /** The highest index after which both are known to be equal, or that can no longer be told. */
  agreesUpTo: number;
  /** Whether `agreesUpTo` is from before the difference showed. The follower may have started again since. */
  isAgreementOld: boolean;
  /** The lowest index after which they are known to differ, or 0. */
  differsAt: number;
  /** The follower's hash after that entry. */
  otherHash: number;
  /** Since when the leader has waited for others to say who is wrong. It outlasts a search that is given up. */
  disputedSinceMs: number | undefined;
  /** How many answers in a row did not have the hash that was asked for. */
  unanswered: number;
  /** Set when it is certain that the follower's state is the wrong one: the first entry after which it is. */
  divergesAt: number;
  /** The same after the follower was told, until it shows the right state. For people who ask why it has stopped. */
  toldAt: number;
}

/** A snapshot on its way to a follower. */
export interface SnapshotTransfer {
  /** The snapshot stands for the entries up to this one. */
  readonly index: number;
  /** How much of it the follower has. */
  offset: number;
  /** When the piece at `offset` was sent, or undefined if it is to be. */
  sentMs: number | undefined;
  /** How long the leader waits for its answer: longer each time, because the link may just be slow. */
  waitMs: number;
  /**
   * The highest offset that it ever had, and since when. A follower without room restarts again and again: that is no
   * progress.
   */
  highestOffset: number;
  progressMs: number;
}

/** The progress of a follower that a new leader knows nothing of (Figure 2). */
export function newProgress(lastLogIndex: number, nowMs: number, sinceRound = 0): Progress {
  return {
    nextIndex: lastLogIndex + 1,
    matchIndex: 0,
    mode: "probe",
    probeSent: false,
    inflight: [],
    inflightBytes: 0,
    transfer: undefined,
    readRound: 0,
    level: undefined,
    isWatched: false,
    sentCommitIndex: 0,
    heardMs: nowMs,
    keptUpMs: nowMs,
    askedMs: nowMs,
    unloadedSentMs: nowMs,
    readings: newReadings(),
    sinceRound,
    movedRound: 0,
    doubt: undefined,
    rejoin: undefined,
    catchUp: { upTo: lastLogIndex, beganMs: nowMs },
    leavesMs: undefined,
    comparison: {
      agreesUpTo: 0,
      isAgreementOld: false,
      differsAt: 0,
      otherHash: 0,
      disputedSinceMs: undefined,
      unanswered: 0,
      divergesAt: 0,
      toldAt: 0,
    },
  };
}

/** Notes that the follower has everything up to `matchIndex`. Returns whether that was news. */
export function maybeAdvance(progress: Progress, matchIndex: number): boolean {
  if ((progress.inflight[0]?.lastIndex ?? Infinity) <= matchIndex) {
    progress.inflight = progress.inflight.filter(({ lastIndex }) => lastIndex > matchIndex);
    progress.inflightBytes = progress.inflight.reduce((sum, { bytes }) => sum + bytes, 0);
  }
  const isNews = matchIndex > progress.matchIndex;
  if (isNews) progress.matchIndex = matchIndex;
  progress.nextIndex = Math.max(progress.nextIndex, progress.matchIndex + 1);
  // A success that is older than the probe says nothing about it. If it counted as the probe's answer, each late answer
  // would open the window again, and the leader would send everything again each time.
  const answersProbe = matchIndex >= progress.nextIndex - 1;
  if (progress.mode === "probe" && answersProbe) progress.mode = "replicate";
  return isNews;
}

/** Goes back to probing from `nextIndex`. What was in flight is forgotten: it may be lost. */
export function becomeProbe(progress: Progress, nextIndex: number): void {
  progress.mode = "probe";
  progress.nextIndex = Math.max(nextIndex, progress.matchIndex + 1);
  progress.probeSent = false;
  progress.inflight = [];
  progress.inflightBytes = 0;
  progress.transfer = undefined;
}

/** Begins to send the snapshot that ends at `index`, and to wait `waitMs` for the answer to its first piece. */
export function becomeSnapshot(progress: Progress, index: number, nowMs: number, waitMs: number): void {
  progress.mode = "snapshot";
  progress.inflight = [];
  progress.inflightBytes = 0;
  progress.transfer = { index, offset: 0, sentMs: undefined, waitMs, highestOffset: 0, progressMs: nowMs };
}

/** Whether entries may be sent to the follower now. */
export function maySendEntries(
  progress: Progress,
  { maxInflightAppends, maxInflightBytes }: { maxInflightAppends: number; maxInflightBytes: number },
): boolean {
  switch (progress.mode) {
    case "probe":
      return !progress.probeSent;
    case "replicate":
      return progress.inflight.length < maxInflightAppends && progress.inflightBytes < maxInflightBytes;
    case "snapshot":
      return false;
  }
}

/** Notes that entries up to `lastIndex` have been sent, with this many bytes of data. */
export function noteSent(progress: Progress, lastIndex: number, bytes: number): void {
  if (progress.mode === "probe") {
    progress.probeSent = true;
  } else {
    progress.inflight.push({ lastIndex, bytes });
    progress.inflightBytes += bytes;
    progress.nextIndex = lastIndex + 1;
  }
}
