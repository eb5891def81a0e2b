/**
 * A server that does not remember all it promised, driven by itself.
 *
 * @module
 */
import { assert } from "@std/assert";
import type { PeerMessage } from "../../packraft/mod.ts";
import {
  type Configuration,
  type Entry,
  type HardState,
  NOTHING_RECOVERED,
  type Outgoing,
  type Persist,
  type RaftEvent,
  RaftServer,
  type Recall,
  type RejoinResponse,
} from "../../src/raft/mod.ts";
import { ELECTION_MAX_MS, HEARTBEAT_MS, membersOf, TestServer } from "./harness.ts";
import { logOf, rejoinResponse } from "./messages.ts";

export interface ForgetfulOptions {
  readonly voters?: readonly number[];
  readonly configuration?: Configuration;
  readonly hardState?: HardState;
  readonly entries?: readonly Entry[];
  readonly commitIndex?: number;
  readonly isNewCluster?: boolean;
}

/** Its log has entries 1 and 2, the first of them committed, and it was in term 2. */
export const MOVED: ForgetfulOptions = {
  entries: logOf(1, 2),
  commitIndex: 1,
  hardState: { currentTerm: 2, votedFor: 3 },
};

/** Node 1 of `voters`, started with what its disk remembers. */
export class Forgetful {
  readonly server: RaftServer;
  readonly persisted: Persist[] = [];
  nowMs = 0;
  /** What came out last, with everything that followed at once. */
  events: RaftEvent[] = [];
  sent: Outgoing[] = [];

  constructor(
    recall: Recall,
    options: ForgetfulOptions = {},
  ) {
    const { voters = [1, 2, 3], hardState = { currentTerm: 0, votedFor: 0 }, entries = [] } = options;
    const { commitIndex = 0, isNewCluster = false } = options;
    const { configuration = membersOf(voters) } = options;
    let drawn = 0;
    const raft = {
      ...new TestServer(1, voters, { configuration }).options,
      random: () => (drawn++ % 97) / 97,
      isNewCluster,
    };
    const recovered = { ...NOTHING_RECOVERED, hardState, entries, commitIndex, recall };
    this.server = new RaftServer(raft, recovered, 0);
  }

  get view() {
    return this.server.view();
  }

  /** All that comes out, with everything that is to be made durable made so. */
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

  receive(from: number, message: PeerMessage): PeerMessage[] {
    this.server.step({ kind: "message", from, message });
    return this.take();
  }

  wait(ms: number): PeerMessage[] {
    this.nowMs += ms;
    this.server.step({ kind: "time", nowMs: this.nowMs });
    return this.take();
  }

  /** The number of its question. */
  get round(): number {
    const { part } = this.view;
    assert(part.name === "rejoining", `it is a ${part.name}`);
    return part.round;
  }

  /** Whom it asks when it asks next. */
  asks(): number[] {
    this.wait(HEARTBEAT_MS);
    return this.sent.filter(({ message }) => message.type === "RejoinRequest").map(({ to }) => to).sort();
  }

  answer(
    from: number,
    term: number,
    recall: Recall = "whole",
    fields: Partial<Omit<RejoinResponse, "type" | "term" | "recall">> = {},
  ): PeerMessage[] {
    return this.receive(from, rejoinResponse({ term, round: this.round, recall, ...fields }));
  }

  /** The leader `from` of `term` has noted that it begins a new life with the entry at `life`. */
  beginLife(from: number, term: number, life: number, committed = membersOf([1, 2, 3])): PeerMessage[] {
    const configurations = [withLife(committed, life)];
    return this.answer(from, term, "whole", { isAdmitted: true, life, configurations });
  }
}

/** These members, of whom node 1 is in this life. */
export function withLife(configuration: Configuration, life: number): Configuration {
  return {
    ...configuration,
    members: configuration.members.map((one) => one.id === 1 ? { ...one, life } : one),
  };
}

/** What it tells of one kind while these answers come, again and again, for several election timeouts. */
export function toldOf<Kind extends RaftEvent["kind"]>(
  kind: Kind,
  node: Forgetful,
  answer: () => void,
): unknown[] {
  const told: unknown[] = [];
  for (let passedMs = 0; passedMs < 3 * ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) {
    node.wait(HEARTBEAT_MS);
    told.push(...node.events.filter((event) => event.kind === kind));
    if (node.view.role !== "rejoining") return told;
    node.events = [];
    answer();
    told.push(...node.events.filter((event) => event.kind === kind));
  }
  return told;
}
