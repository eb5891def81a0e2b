/**
 * Peer packet builders for wire protocol tests.
 *
 * @module
 */
import { encodePacket, type Entry, type Packet, type PeerEnvelope } from "../../../packraft/mod.ts";

export const PEER_ENVELOPE = {
  clusterId: "drafty",
  clusterUid: "",
  from: 1,
  to: 2,
  incarnation: 0,
  luid: "n1-1",
  host: "127.0.0.1",
  peerPort: 7001,
  addressIndex: 0,
  wallMs: 0,
  level: 0,
};

export function append(entries: readonly Entry[]): Packet {
  const before = { term: 1, prevLogIndex: 0, prevLogTerm: 0, leaderCommit: 0, readRound: 0 };
  const rest = { ...before, digestIndex: 0, divergesAt: 0, wrongDigest: 0, chainAfter: 0, currentAtMs: 0 };
  return {
    family: "peer",
    envelope: PEER_ENVELOPE,
    message: { type: "AppendEntriesRequest", ...rest, entries },
  };
}

/** A vote request, by default from node 2 to node 1. */
export function voteRequestFrame(change: Partial<PeerEnvelope> = {}): Uint8Array {
  const address = { host: "", peerPort: 0 };
  const envelope = { ...PEER_ENVELOPE, ...address, from: 2, to: 1, luid: "peer-message-9", ...change };
  const log = { lastLogIndex: 1, lastLogTerm: 1 };
  const message = { type: "RequestVoteRequest", term: 7, ...log, isTransfer: false } as const;
  return encodePacket({ family: "peer", envelope, message });
}
