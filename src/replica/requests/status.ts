/**
 * Builds the status report behind `drafty status`, `drafty explain`, health checks, metrics and the dashboard.
 *
 * @module
 */
import {
  type ClientResponseOf,
  type FollowerReport,
  KEY_VALUE_NAME,
  MAX_REASON_BYTES,
  type Member,
  type VoteReport,
  type WriteObstacle,
} from "../../../packraft/mod.ts";
import { estimateOf, type ReplicatedState } from "../../state_machine/mod.ts";
import type { RaftServer, RaftView } from "../../raft/mod.ts";
import { membersBelow } from "./level_gate.ts";
import { type HostFacts, nodeList } from "./responses.ts";
import { startOf } from "./truncate.ts";

/** What the server itself does not know. */
export interface Circumstances {
  readonly store: ReplicatedState;
  readonly clusterId: string;
  readonly host: HostFacts;
  readonly roleReason: string;
  readonly roleSinceMs: number;
  readonly writeObstacle: WriteObstacle;
  readonly warnings: readonly string[];
  /** The oldest write that waits; index 0 if none does. */
  readonly oldestWrite: { readonly index: number; readonly sinceMs: number };
  readonly waitingWrites: number;
}

export function buildStatus(
  view: RaftView,
  circumstances: Circumstances,
): ClientResponseOf<"StatusResponse"> {
  const { nowMs, part, configuration, committedConfiguration } = view;
  const {
    store,
    clusterId,
    host,
    roleReason,
    roleSinceMs,
    writeObstacle,
    warnings,
    oldestWrite,
    waitingWrites,
  } = circumstances;
  const sinceMs = (atMs: number) => Math.max(0, Math.round(nowMs - atMs));
  return {
    type: "StatusResponse",
    node: view.id,
    role: view.role,
    roleReason: cut(roleReason),
    roleMs: sinceMs(roleSinceMs),
    term: view.currentTerm,
    leader: view.leader,
    leaderSilentMs: part.name === "follower" && part.leader !== 0 ? sinceMs(part.heardMs) : 0,
    lastLogIndex: view.lastLogIndex,
    durableIndex: view.log.durableIndex,
    commitIndex: view.commitIndex,
    lastApplied: view.lastApplied,
    writeObstacle,
    configuration,
    isConfigurationCommitted: configuration.index === committedConfiguration.index,
    oldestWriteIndex: oldestWrite.index,
    oldestWriteMs: oldestWrite.index === 0 ? 0 : sinceMs(oldestWrite.sinceMs),
    waitingWrites,
    ...readsOf(view),
    followers: followersOf(view),
    transferTo: part.name === "leader" ? part.transfer?.to ?? 0 : 0,
    votes: votesOf(view),
    electionTimeoutMs: Math.ceil(view.electionTimeoutMs),
    isOutOfTouch: view.isOutOfTouch,
    ...(warnings.length === 0 ? {} : { warnings: warnings.map(cut) }),
    clusterId,
    clusterUid: committedConfiguration.clusterUid,
    version: host.version,
    uptimeMs: Math.round(host.uptimeMs),
    freeBytes: host.freeBytes,
    keyCount: estimateOf(store.machine, "itemCount"),
    dataBytes: store.approximateBytes,
    ...(store.machineName === KEY_VALUE_NAME
      ? {}
      : { machine: store.machineName, machineVersion: store.levels.at(-1) ?? "" }),
    snapshotIndex: view.snapshot.index,
    firstLogIndex: view.log.base.index + 1,
    isAgeKnown: view.ageMs !== undefined,
    ageMs: Math.ceil(view.ageMs ?? 0),
    traffic: [],
    paces: [],
    events: [],
  };
}

/** What only a leader knows of the others: who was told that its state is wrong, and who holds an upgrade back. */
export function findingsOf(
  raft: RaftServer,
  { programName, levels }: Pick<ReplicatedState, "programName" | "levels">,
): string[] {
  const view = raft.view();
  if (view.progress === undefined) return [];
  const findings: string[] = [];
  for (const [node, { comparison: { toldAt } }] of view.progress) {
    if (toldAt === 0) continue;
    findings.push(
      `it has told node ${node} to stop: that state differs from the majority's since entry ${toldAt}`,
    );
  }
  const level = view.configuration.levels?.length ?? 0;
  const older = level < levels.length ? membersBelow(level + 1, raft) : [];
  if (older.length > 0) {
    const version = `${programName} ${levels[level]}`;
    findings.push(`it refuses the new commands of ${version} until that version runs on ${nodeList(older)}`);
  }
  return findings;
}

function readsOf({ part }: RaftView): { readsUnconfirmed: number; readsUnapplied: number } {
  if (part.name === "leader") {
    const { waiting, inRound, confirmed } = part.reads;
    return { readsUnconfirmed: waiting.length + inRound.length, readsUnapplied: confirmed.length };
  }
  if (part.name !== "follower") return { readsUnconfirmed: 0, readsUnapplied: 0 };
  const { waiting, asked, confirmed } = part.reads;
  return { readsUnconfirmed: waiting.length + asked.length, readsUnapplied: confirmed.length };
}

function followersOf({ part, configuration, nowMs }: RaftView): FollowerReport[] {
  if (part.name !== "leader") return [];
  return configuration.members.flatMap(({ id, role }) => {
    const progress = part.progress.get(id);
    if (progress === undefined) return [];
    const { mode, matchIndex, heardMs } = progress;
    return [{ id, role, mode, matchIndex, silentMs: Math.max(0, Math.round(nowMs - heardMs)) }];
  });
}

function votesOf({ part, configuration, id: self }: RaftView): VoteReport[] {
  if (part.name !== "preCandidate" && part.name !== "candidate") return [];
  const { granted, refused } = part;
  return configuration.members.filter(({ id, role }) => role === "voter" && id !== self).map(
    ({ id }: Member) => {
      const refusal = refused.get(id);
      if (granted.includes(id)) return { id, answer: "granted", refusal: "none" };
      return refusal === undefined
        ? { id, answer: "none", refusal: "none" }
        : { id, answer: "refused", refusal };
    },
  );
}

/** Reasons are short; but one with a long host name in it must not make the answer fail. */
function cut(text: string): string {
  const isShort = new TextEncoder().encode(text).length <= MAX_REASON_BYTES;
  return isShort ? text : `${startOf(text, MAX_REASON_BYTES / 4)}…`;
}
