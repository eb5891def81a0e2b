/**
 * Drives a single server whose disk is empty, damaged or restored through the rejoin protocol.
 *
 * @module
 */
import { assert } from "@std/assert";
import type { PeerMessage } from "../../../packraft/mod.ts";
import {
  type Configuration,
  type DiskState,
  type Entry,
  type GatedAction,
  type HardState,
  NOTHING_RECOVERED,
  type Outgoing,
  type Persist,
  type RaftEvent,
  RaftServer,
  type RejoinResponse,
} from "../../../src/raft/mod.ts";
import {
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  initialConfiguration,
  TestServer,
} from "../../support/raft/harness.ts";
import { logOf, rejoinResponse } from "../../support/raft/messages.ts";

export interface RejoinFixtureOptions {
  readonly voters?: readonly number[];
  readonly configuration?: Configuration;
  readonly hardState?: HardState;
  readonly entries?: readonly Entry[];
  readonly commitIndex?: number;
  readonly isNewCluster?: boolean;
  readonly expectedUid?: string;
  readonly gatedActions?: readonly GatedAction[];
}

/** A disk in term 2 with two entries, the first of them committed. */
export const POPULATED_DISK: RejoinFixtureOptions = {
  entries: logOf(1, 2),
  commitIndex: 1,
  hardState: { currentTerm: 2, votedFor: 3 },
};

/** Node 1 of `voters`, started from the given disk state. */
export class RejoinFixture {
  readonly server: RaftServer;
  readonly persisted: Persist[] = [];
  nowMs = 0;
  /** Events collected by the latest `take()`. */
  events: RaftEvent[] = [];
  sent: Outgoing[] = [];

  constructor(
    diskState: DiskState,
    options: RejoinFixtureOptions = {},
  ) {
    const { voters = [1, 2, 3], hardState = { currentTerm: 0, votedFor: 0 }, entries = [] } = options;
    const { commitIndex = 0, isNewCluster = false, expectedUid, gatedActions = [] } = options;
    const { configuration = initialConfiguration(voters) } = options;
    let drawn = 0;
    const raft = {
      ...new TestServer(1, voters, { configuration }).options,
      random: () => (drawn++ % 97) / 97,
      isNewCluster,
      expectedUid,
      gatedActions,
    };
    const recovered = { ...NOTHING_RECOVERED, hardState, entries, commitIndex, diskState };
    this.server = new RaftServer(raft, recovered, 0);
  }

  get view() {
    return this.server.view();
  }

  /** Drains the server's output, completing every disk write. */
  take(): PeerMessage[] {
    this.events = [];
    this.sent = [];
    for (;;) {
      const { messages, events, persist } = this.server.ready();
      this.sent.push(...messages);
      this.events.push(...events);
      if (persist === undefined) return this.sent.map(({ message }) => message);
      this.persisted.push(persist);
      this.server.step({ kind: "persisted", sequence: persist.sequence });
    }
  }

  /** @param clusterUid the committed uid that the sender shows, or "" if it knows none */
  receive(from: number, message: PeerMessage, clusterUid?: string): PeerMessage[] {
    this.server.step({ kind: "message", from, message, clusterUid });
    return this.take();
  }

  wait(ms: number): PeerMessage[] {
    this.nowMs += ms;
    this.server.step({ kind: "time", nowMs: this.nowMs });
    return this.take();
  }

  /** The id of the current rejoin request. */
  get round(): number {
    const { roleState } = this.view;
    assert(roleState.name === "rejoining", `unexpected role: ${roleState.name}`);
    return roleState.round;
  }

  /** Advances one heartbeat interval and returns the recipients of rejoin requests. */
  pollPeers(): number[] {
    this.wait(HEARTBEAT_MS);
    return this.sent.filter(({ message }) => message.type === "RejoinRequest").map(({ to }) => to).sort();
  }

  respond(
    from: number,
    term: number,
    diskState: DiskState = "intact",
    fields: Partial<Omit<RejoinResponse, "type" | "term" | "diskState">> = {},
  ): PeerMessage[] {
    return this.receive(from, rejoinResponse({ term, round: this.round, diskState, ...fields }));
  }

  /** Delivers leader `from`'s response that admits the node as `incarnation`. */
  admit(
    from: number,
    term: number,
    incarnation: number,
    committed = initialConfiguration([1, 2, 3]),
  ): PeerMessage[] {
    const configurations = [withIncarnation(committed, incarnation)];
    return this.respond(from, term, "intact", { isAdmitted: true, incarnation, configurations });
  }
}

/** Sets node 1's incarnation in a copy of the configuration. */
export function withIncarnation(configuration: Configuration, incarnation: number): Configuration {
  return {
    ...configuration,
    members: configuration.members.map((one) => one.id === 1 ? { ...one, incarnation } : one),
  };
}

/**
 * Collects events of one kind for three election timeouts, running the callback after each heartbeat
 * interval.
 */
export function collectEvents<Kind extends RaftEvent["kind"]>(
  kind: Kind,
  node: RejoinFixture,
  respond: () => void,
): unknown[] {
  const events: unknown[] = [];
  for (let passedMs = 0; passedMs < 3 * ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) {
    node.wait(HEARTBEAT_MS);
    events.push(...node.events.filter((event) => event.kind === kind));
    if (node.view.role !== "rejoining") return events;
    node.events = [];
    respond();
    events.push(...node.events.filter((event) => event.kind === kind));
  }
  return events;
}
