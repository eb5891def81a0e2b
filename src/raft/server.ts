/**
 * The abstracted server: Raft without a socket, a file, a clock or chance of its own.
 *
 * One door in, {@linkcode RaftServer.step}; one door out, {@linkcode RaftServer.ready}. The same inputs give
 * the same outputs, so a real node and a simulated one do the same. The replica around the server has these
 * duties, in this order, after every batch of inputs and until `ready()` has nothing more to say:
 *
 * 1. send `messages`, with the entries from the disk that they ask for;
 * 2. write and sync `persist`, then `step({ kind: "persisted", sequence })`;
 * 3. apply `committed`, then `step({ kind: "applied", upTo })`;
 * 4. answer `reads` from the state machine, and tell those in `refused`;
 * 5. send and store pieces of snapshots, and report those that are stored;
 * 6. call again no later than `nextWakeMs()` with `step({ kind: "time", nowMs })`.
 *
 * @module
 */
import {
  handlePreVoteRequest,
  handlePreVoteResponse,
  handleRequestVoteRequest,
  handleRequestVoteResponse,
  isLeaderAlive,
  maybeStartElection,
  maybeWaitForLeader,
  mayStand,
  standForElection,
} from "./election.ts";
import { InvariantChecker } from "./integrity/assertions.ts";
import { malformationOf } from "./integrity/malformed.ts";
import { absurdityOf } from "./integrity/range_checks.ts";
import { lastIndexOf } from "./log/entry_span.ts";
import { memberOf } from "./membership/configurations.ts";
import { levelAt, maybeRaiseLevel } from "./membership/level_upgrade.ts";
import { handleChangeMembers } from "./membership/membership.ts";
import type { RaftOptions } from "./options.ts";
import { flushReads, handleRead, handleReadIndexRequest, handleReadIndexResponse } from "./reads.ts";
import { maybeDoubtVouching } from "./rejoin/bootstrap.ts";
import { handleLifeNotice, whyOfAnotherLife } from "./rejoin/incarnations.ts";
import {
  askAgain,
  handleRejoinRequest,
  handleRejoinResponse,
  handleWhileRejoining,
  REJOIN_REASONS,
} from "./rejoin/rejoin.ts";
import { becomeRejoining, toldAddressOf } from "./rejoin/rejoin_role.ts";
import { broadcastHeartbeat, flushAppends } from "./replication/appends.ts";
import {
  checkQuorum,
  handleAppendEntriesRequest,
  handleAppendEntriesResponse,
  handleLogTime,
  handlePropose,
  maybeCommit,
} from "./replication/replication.ts";
import {
  flushSnapshots,
  handleChunkStored,
  handleChunkUnreadable,
  handleEntriesUnreadable,
  handleInstallSnapshotRequest,
  handleInstallSnapshotResponse,
  handleSnapshotInstalled,
  handleSnapshotTaken,
  resendChunks,
  wantedAfter,
} from "./replication/snapshots.ts";
import { dueMsOf } from "./role.ts";
import { formatRoleReason } from "./role_reasons.ts";
import { ServerState } from "./state.ts";
import { maybeFreshen, readOwnClock } from "./time/staleness.ts";
import { timeStampOf } from "./time/timestamps.ts";
import {
  flushTransfer,
  handleLeadershipRequest,
  handleTimeoutNow,
  handleTransfer,
  maybeEndTransfer,
} from "./transfer.ts";
import { becomeFollower } from "./transitions.ts";
import type {
  Configuration,
  Input,
  MemberAddress,
  NodeId,
  PeerMessage,
  Ready,
  Recovered,
  Speaker,
  TimeStamp,
  WishedRole,
} from "./types.ts";
import { type RaftView, viewOf } from "./view.ts";

const REASON = "a person wishes it";

/** By default so many entries are handed out at once. A server must still hear its leader while it applies a million. */
export const MAX_COMMITTED = 512;

export class RaftServer {
  readonly #state: ServerState;
  readonly #invariants: InvariantChecker;
  /** The replica's clock when it was told last. */
  #clockMs: number;
  /** The same for the clock that measures ages. */
  #steadyMs: number;
  /** The last view. It stays right until something is done, and several callers ask after each turn. */
  #view: RaftView | undefined;

  /**
   * A server as recovery found it: a follower with a fresh election timeout (section 5.2). It may not be a member yet,
   * or no longer be one: then it votes for others and never stands.
   */
  constructor(options: RaftOptions, recovered: Recovered, nowMs: number, steadyMs = nowMs) {
    this.#clockMs = nowMs;
    this.#steadyMs = steadyMs;
    this.#state = new ServerState(options, recovered, nowMs);
    this.#invariants = new InvariantChecker(this.#state);
    this.#state.resetElectionTimer();
    const { recall } = recovered;
    if (recall !== "whole") becomeRejoining(this.#state, recall, REJOIN_REASONS[recall]);
    // A lone voter has nobody to wait for.
    if (this.#state.isVoter && this.#state.voters.length === 1) this.#state.electionDeadlineMs = nowMs;
  }

  /** Takes one input. What follows from it is collected until {@linkcode RaftServer.ready}. */
  step(input: Input): void {
    const state = this.#state;
    this.#view = undefined;
    switch (input.kind) {
      case "message":
        this.#stepMessage(input.from, input, input.message);
        break;
      case "propose":
        handlePropose(state, input.proposals);
        break;
      case "logTime":
        handleLogTime(state);
        break;
      case "read":
        handleRead(state, input.token, input.isForAny ?? false);
        break;
      case "watched":
        state.isWatched = input.isWatched;
        break;
      case "changeMembers":
        handleChangeMembers(state, input.token, input.change);
        break;
      case "transfer":
        handleTransfer(state, input.token, input.to);
        break;
      case "newState":
        handleNewState(state, input.role);
        break;
      case "time":
        this.#stepTime(input.nowMs, input.steadyMs ?? input.nowMs, input.stoodStillMs ?? 0);
        if (input.wallMs !== undefined) state.clocks.noteWallClock(state.id, input.wallMs);
        break;
      case "persisted":
        this.#stepPersisted(input.sequence);
        break;
      case "applied":
        this.#stepApplied(input.upTo, input.stateHashes ?? []);
        break;
      case "snapshotTaken":
        handleSnapshotTaken(state, input.index);
        break;
      case "entriesUnreadable":
        handleEntriesUnreadable(state, input.upTo);
        break;
      case "chunkUnreadable":
        handleChunkUnreadable(state, input.to);
        break;
      case "chunkStored":
        handleChunkStored(state, input.from, input.lastIncludedIndex, input.nextOffset);
        break;
      case "snapshotInstalled":
        handleSnapshotInstalled(state, input.from, input.position, input.configuration);
        break;
    }
    this.#invariants.check(input.kind === "message" ? input.message.type : input.kind);
  }

  /** All that is to be done now. Each thing is handed out once. A batch comes whole, even beyond `maxCommitted`. */
  ready(maxCommitted = MAX_COMMITTED): Ready {
    const state = this.#state;
    this.#view = undefined;
    flushReads(state);
    flushSnapshots(state);
    flushAppends(state);
    flushTransfer(state);
    // This includes entries that are not durable here: a quorum has them. So a leader whose disk is full still answers
    // reads.
    const upTo = Math.min(state.commitIndex, state.handedToApply + (this.#mayApply ? maxCommitted : 0));
    const committed = state.log.slice(state.handedToApply, upTo);
    const last = committed.at(-1);
    if (last !== undefined) state.handedToApply = lastIndexOf(last);
    this.#invariants.check("ready");
    return state.outbox.take(committed, state.commitIndex, state.isCommitDue());
  }

  /** When `{kind: "time"}` is wanted next, in milliseconds of the same clock. */
  nextWakeMs(): number {
    const { role, electionDeadlineMs, nowMs, handedToApply, commitIndex, appliesFromMs } = this.#state;
    if (handedToApply < commitIndex && this.#mayApply) return this.#clockMs;
    const applyMs = handedToApply < commitIndex ? appliesFromMs : Infinity;
    return this.#clockMs + (Math.min(applyMs, dueMsOf(role, electionDeadlineMs)) - nowMs);
  }

  get #mayApply(): boolean {
    return this.#state.nowMs >= this.#state.appliesFromMs;
  }

  get isLeader(): boolean {
    return this.#state.role.name === "leader";
  }

  /** The server's own time. It leaves out the time in which the process stood still. */
  get nowMs(): number {
    return this.#state.nowMs;
  }

  get life(): number {
    return this.#state.life;
  }

  /** The time stamp that this server would write into the log if it led. */
  get timeStamp(): TimeStamp {
    return timeStampOf(this.#state);
  }

  get lastLogIndex(): number {
    return this.#state.log.lastIndex;
  }

  get commitIndex(): number {
    return this.#state.commitIndex;
  }

  /** The newest configuration that is known here to be committed; index 0 for that of the beginning. */
  get committedConfiguration(): Configuration {
    return this.#state.committedConfiguration;
  }

  /** A follower will want the entries after this one, even if a snapshot stands for them; else `Infinity`. */
  get wantedAfter(): number {
    return wantedAfter(this.#state);
  }

  /** What is committed and on the disk too; 0 for a server that takes no part. */
  get durableCommitIndex(): number {
    const { role, commitIndex, log } = this.#state;
    return role.name === "rejoining" ? 0 : Math.min(commitIndex, log.durableIndex);
  }

  /**
   * Whether this follower has durable entries to apply, and would delay only acknowledgements by writing after that.
   * Never for a write without entries: to delay it saves no memory, and the answer to a repeated append waits for it.
   */
  get mayWriteLater(): boolean {
    const { role, handedToApply, outbox, log } = this.#state;
    return role.name === "follower" && this.#mayApply && handedToApply < this.durableCommitIndex &&
      log.durableIndex < log.lastIndex && !outbox.isWriteUrgent;
  }

  /**
   * Where the others are to look for this server, and the index of the configuration that has it there; undefined if
   * none names it. `isHeardAt` says whether the server hears what is sent to an address. If the server listens at the
   * address in its log, it is sure of it, committed or not: after a restart it cannot know how much of its log is
   * committed. If it listens elsewhere, it is not sure, and says so with index 0. An entry that it lacks may have told
   * it to move, and it must not mislead servers that have this entry.
   */
  claimedAddress(
    isHeardAt: (address: MemberAddress) => boolean,
  ): { address: MemberAddress; index: number } | undefined {
    const { configurations: { newest }, committedConfiguration, id } = this.#state;
    for (const configuration of [newest, committedConfiguration]) {
      const address = memberOf(configuration, id);
      if (address !== undefined && isHeardAt(address)) {
        return { address, index: configuration.index };
      }
    }
    const address = memberOf(committedConfiguration, id);
    return committedConfiguration.index === 0 || address === undefined ? undefined : { address, index: 0 };
  }

  /** Where a node is found, if this one has known it as a member since its log begins. */
  addressOf(node: NodeId): MemberAddress | undefined {
    const { role, configurations } = this.#state;
    const told = role.name === "rejoining" ? toldAddressOf(role, node) : undefined;
    return told ?? configurations.addressOf(node);
  }

  /** A look at the server as it is now. `log` and `progress` are live: look, do not keep. */
  view(): RaftView {
    return this.#view ??= viewOf(this.#state);
  }

  /** How many feature levels a leader can count on at a member; undefined if it has yet to answer. */
  levelAt(node: NodeId): number | undefined {
    return levelAt(this.#state, node);
  }

  #stepTime(clockMs: number, steadyMs: number, stoodStillMs: number): void {
    const state = this.#state;
    // The server counts the time that has passed, not what the clock shows. So a clock that steps back loses only that
    // one step. Otherwise the heartbeats would stop until the clock had caught up.
    const ranMs = Math.max(0, clockMs - this.#clockMs - stoodStillMs);
    const passedMs = Math.max(0, steadyMs - this.#steadyMs);
    this.#clockMs = clockMs;
    this.#steadyMs = steadyMs;
    state.nowMs += ranMs;
    state.steadyMs += passedMs;
    state.clocks.ranMs += Math.min(ranMs, passedMs);
    state.log.unload(state.options.loadedLogBytes ?? Infinity, state.lastApplied);
    if (stoodStillMs > 0) maybeWaitForLeader(state);
    if (state.role.name === "leader") {
      readOwnClock(state, state.role);
      return this.#heartbeat();
    }
    askAgain(state);
    // It may have come back just now, and be alone.
    if (state.role.name !== "rejoining") maybeStartElection(state);
  }

  #heartbeat(): void {
    const state = this.#state;
    if (state.role.name !== "leader" || state.nowMs < state.role.heartbeatDueMs) return;
    checkQuorum(state, state.role);
    if (state.role.name !== "leader") return;
    maybeEndTransfer(state, state.role);
    if (state.role.name !== "leader") return;
    maybeRaiseLevel(state, state.role);
    resendChunks(state, state.role);
    broadcastHeartbeat(state, state.role);
  }

  #stepApplied(upTo: number, stateHashes: readonly number[]): void {
    const state = this.#state;
    let index = upTo - stateHashes.length;
    for (const hash of stateHashes) state.stateHashes.note(++index, hash);
    state.lastApplied = Math.max(state.lastApplied, Math.min(upTo, state.handedToApply));
    maybeFreshen(state);
  }

  #stepPersisted(sequence: number): void {
    const state = this.#state;
    const { messages, durableIndex } = state.outbox.release(sequence);
    state.log.markDurable(durableIndex);
    for (const outgoing of messages) {
      if (outgoing.to === state.id) this.#dispatch(state.id, outgoing.message);
      else state.outbox.send(outgoing);
    }
    maybeCommit(state);
  }

  #stepMessage(from: NodeId, speaker: Speaker, message: PeerMessage): void {
    const { life, wallMs, level } = speaker;
    const state = this.#state;
    const { type } = message;
    const { rules, currentTerm, log } = state;
    const own = { rules, currentTerm, lastLogIndex: log.lastIndex };
    const malformation = malformationOf(state.options, from, message) ?? absurdityOf(own, message);
    if (malformation !== undefined) return state.outbox.tellIgnored(from, type, malformation);
    if (wallMs !== undefined) state.clocks.noteWallClock(from, wallMs);
    if (level !== undefined) state.levels.set(from, level);
    this.#noteDisbelief(from, message.term);
    maybeDoubtVouching(state, message, speaker); // a node that only asks to begin anew may tell of a past too
    switch (type) {
      case "RejoinRequest":
        return handleRejoinRequest(state, from, message);
      case "RejoinResponse":
        return handleRejoinResponse(state, from, life, message);
      case "LifeNotice":
        return isKnown(state, from)
          ? handleLifeNotice(state, from, message)
          : state.outbox.tellIgnored(from, type, "it is no member");
      default:
        break;
    }
    if (state.role.name === "rejoining") return handleWhileRejoining(state, from, type);
    const strange = whyOfAnotherLife(state, from, life, message) ?? whyStrange(state, from, message);
    if (strange !== undefined) return state.outbox.tellIgnored(from, type, strange);
    this.#gateTerm(from, message);
    this.#dispatch(from, message);
  }

  /** A server that is absurdly far behind ignores all that this one says. This server's term may be the wrong one. */
  #noteDisbelief(by: NodeId, term: number): void {
    const { currentTerm: ownTerm, disbelievers, outbox, rules } = this.#state;
    if (rules.isBelievable(ownTerm, term) || disbelievers.has(by)) return;
    disbelievers.add(by);
    outbox.tell({ kind: "notBelieved", by, term, ownTerm });
  }

  /** A larger term is taken once, here, before any handler looks at the message (section 5.1). */
  #gateTerm(from: NodeId, message: PeerMessage): void {
    const state = this.#state;
    if (!state.rules.adoptsTerm(message.term, state.currentTerm)) return;
    // Two requests may name a larger term without anyone taking it over. One asks about a term that no server is in
    // yet. The other comes from a candidate that has not noticed the leader (thesis, 4.2.3).
    if (message.type === "PreVoteRequest") return;
    if (message.type === "RequestVoteRequest" && !isWished(state, from, message) && isLeaderAlive(state)) {
      return;
    }
    const isFromLeader = message.type === "AppendEntriesRequest" || message.type === "InstallSnapshotRequest";
    const leader = isFromLeader ? from : 0;
    becomeFollower(state, message.term, leader, formatRoleReason("higherTerm", from, message.term));
  }

  #dispatch(from: NodeId, message: PeerMessage): void {
    const state = this.#state;
    switch (message.type) {
      case "PreVoteRequest":
        return handlePreVoteRequest(state, from, message);
      case "PreVoteResponse":
        return handlePreVoteResponse(state, from, message);
      case "RequestVoteRequest":
        return handleRequestVoteRequest(state, from, message);
      case "RequestVoteResponse":
        return handleRequestVoteResponse(state, from, message);
      case "AppendEntriesRequest":
        return handleAppendEntriesRequest(state, from, message);
      case "AppendEntriesResponse":
        return handleAppendEntriesResponse(state, from, message);
      case "InstallSnapshotRequest":
        return handleInstallSnapshotRequest(state, from, message);
      case "InstallSnapshotResponse":
        return handleInstallSnapshotResponse(state, from, message);
      case "TimeoutNowRequest":
        return handleTimeoutNow(state, from, message);
      case "LeadershipRequest":
        return handleLeadershipRequest(state, from, message);
      case "ReadIndexRequest":
        return handleReadIndexRequest(state, from, message);
      case "ReadIndexResponse":
        return handleReadIndexResponse(state, from, message);
      case "RejoinRequest":
      case "RejoinResponse":
      case "LifeNotice":
        return; // taken before the term is looked at
    }
  }
}

// Which senders a server listens to: members, and others as long as they disturb nobody.

/**
 * Why this server does not take a message from a sender that is no member as far as it knows. The sender may be a
 * leader that joined without this server's knowledge, so it is believed. But not while another leader is alive: nodes
 * that do not belong to a cluster must not disturb it while it works. The handlers judge the requests of candidates.
 */
function whyStrange(state: ServerState, from: NodeId, message: PeerMessage): string | undefined {
  const isVote = message.type === "PreVoteRequest" || message.type === "RequestVoteRequest";
  if (isVote || isKnown(state, from) || !isLeaderAlive(state)) return undefined;
  return "it is no member, and a leader is alive";
}

/** Whether `node` is a member, was one lately, is being told that it has left, or leads a server that never knew it. */
function isKnown(state: ServerState, node: NodeId): boolean {
  const { configurations, role } = state;
  return configurations.addressOf(node) !== undefined ||
    (role.name === "leader" && role.progress.has(node)) ||
    (role.name === "follower" && role.leader === node);
}

/** Whether a candidate stands because the leader asked it to. */
function isWished(
  state: ServerState,
  from: NodeId,
  { isTransfer }: { readonly isTransfer: boolean },
): boolean {
  return isTransfer && isKnown(state, from);
}

/**
 * What a person can ask of a server's role: to try things out, or to see an election happen.
 *
 * These wishes give nobody a new power. A server that is to lead asks the leader, or asks the others for their votes,
 * as always. A server that is to stand does what it does when its election timer rings, and is refused while a leader
 * is alive. A leader that is to follow does what a leader does that has lost its majority. So the wishes can come at
 * any time and as often as people like.
 */
function handleNewState(state: ServerState, role: WishedRole): void {
  const reason = refusalOf(state, role);
  if (reason !== undefined) return state.outbox.tell({ kind: "wishRefused", role, reason });
  const { role: present } = state;
  const hasLeader = present.name === "follower" && present.leader !== 0;
  if (role === "leader" && hasLeader) {
    state.outbox.send({
      to: present.leader,
      message: { type: "LeadershipRequest", term: state.currentTerm },
    });
    return state.outbox.tell({ kind: "asksToLead", leader: present.leader });
  }
  // A leader gives up its place first: a server cannot stand while it leads.
  if (present.name === "leader" || role === "follower") becomeFollower(state, state.currentTerm, 0, REASON);
  if (role !== "follower") standForElection(state, REASON);
}

/** Why a server keeps the role that it has. */
function refusalOf(state: ServerState, role: WishedRole): string | undefined {
  const { name } = state.role;
  if (name === "rejoining") return "it does not remember all that it promised, and takes no part yet";
  if (name === role && name === "leader") return "it leads already";
  if (name === role && name === "follower") return "it follows already";
  if (role === "follower" || mayStand(state)) return undefined;
  return state.isVoter
    ? "it may not stand for election: it lacks entries that it once had, its life has ended, or there is no next term"
    : "only voters stand for election, and it is none";
}
