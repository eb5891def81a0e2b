/**
 * How a bug is put back, for a simulation that must notice it: a rule of Raft replaced, or one of the seams between
 * a server and its world tampered with. The server itself knows nothing of this.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, Entry, PeerMessage } from "../../packraft/mod.ts";
import type { EventPlatform, RequestProgress } from "../client/mod.ts";
import type { Store } from "../kv/mod.ts";
import type { ByteStream, ClientAsker, Platform } from "../node/mod.ts";
import type { NodeId, Persist, RaftView, Recovered, Rules } from "../raft/mod.ts";
import type { Replica } from "../replica/mod.ts";
import type { SimDisk } from "../platform/virtual/mod.ts";
import type { SettingsOverride } from "./settings.ts";

/** A simulated cluster runs the key-value store. */
export type StoreReplica = Replica<ClientAsker, Store>;

/** One bug. Every part is optional; what is absent works as it should. */
export interface Mutant {
  readonly name: string;
  /** What is wrong, in one line. */
  readonly summary: string;
  /** Where the bug was found: an ancestor of drafty, another system, a textbook. */
  readonly origin: string;
  /** Rules of Raft that answer wrongly. */
  readonly rules?: Partial<Rules>;
  /** What is done at a node's seams; made once for each node of a run, so that it may remember. */
  readonly hooks?: (node: NodeId) => MutantHooks;
  /** What is wrong with the clients. */
  readonly client?: ClientHooks;
  /** Whether a sync lies: returns without having made anything durable. */
  readonly lyingSync?: boolean;
  /** Whether ages go by the clock of elections, which may stand still, run slow and be set. */
  readonly hasOneClock?: boolean;
  /** Whether a node that has started again shows the others the same times as before. */
  readonly clocksBeginAlike?: boolean;
  /** The scenario in which the bug shows itself, if random seeds do not lead to it. */
  readonly scenario?: string;
  /** What to change in the settings drawn from a seed, so that the bug has its occasion. */
  readonly settings?: SettingsOverride;
}

export interface ClientHooks {
  /** What decides after each attempt, instead of `RequestProgress`. */
  readonly Progress?: typeof RequestProgress;
  /** What each client is given instead of its platform. */
  readonly platform?: (platform: EventPlatform) => EventPlatform;
}

export interface MutantHooks {
  /** Something done to a node's disk before anything uses it. */
  readonly disk?: (disk: SimDisk) => void;
  /** What each process of a node is given instead of its platform. */
  readonly platform?: (platform: Platform) => Platform;
  /** What a node is given instead of each connection of a client. */
  readonly clientStream?: (stream: ByteStream) => ByteStream;
  /** A state machine with a bug. */
  readonly makeStore?: () => Store;
  /** What is written instead of `persist`. */
  readonly persist?: (persist: Persist) => Persist;
  /** Whether this batch is reported as durable without a sync. */
  readonly skipsSync?: (persist: Persist) => boolean;
  /** What a node believes it has read back from its log. */
  readonly readBack?: (entries: readonly Entry[]) => readonly Entry[];
  /** What a restarted node believes it has recovered. */
  readonly recover?: (recovered: Recovered) => Recovered;
  /** Something done to a node right after it has (re)started. */
  readonly afterStart?: (replica: StoreReplica, recovered: Recovered) => void;
  /** The message that leaves instead, or none. */
  readonly send?: (message: PeerMessage, to: NodeId, view: RaftView) => PeerMessage | undefined;
  /** The message that is taken in instead, or none. */
  readonly receive?: (message: PeerMessage, from: NodeId, view: RaftView) => PeerMessage | undefined;
  /** The life that the receiver assumes for a node that says it is in `life`. */
  readonly lifeOf?: (life: number, from: NodeId, view: RaftView) => number;
  /** What a node answers to a request without asking anyone, or undefined to go on as usual. */
  readonly answer?: (request: ClientRequest, replica: StoreReplica) => ClientResponse | undefined;
  /** What leaves instead of an answer, or undefined for the answer itself. */
  readonly respond?: (responses: readonly ClientResponse[]) => readonly ClientResponse[] | undefined;
}
