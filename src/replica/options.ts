/**
 * What a replica is given, and what it wants done.
 *
 * @module
 */
import type { ClientResponse, Entry, PeerMessage } from "../../packraft/mod.ts";
import type { Principal, ReplicatedState, WriteResult } from "../state_machine/mod.ts";
import type { LogPosition, NodeId, RaftOptions } from "../raft/mod.ts";
import type { DurableStorage } from "../storage/mod.ts";
import type { ReplicaEvent } from "./events.ts";
import type { NewsStream } from "./requests/watch_stream.ts";
import type { HostFacts } from "./requests/responses.ts";

export interface ReplicaOptions<State extends ReplicatedState = ReplicatedState> {
  /** `configuration` is that of the beginning, or a later one that is known to be committed. */
  readonly raft: RaftOptions;
  readonly storage: DurableStorage;
  /** What a node that wants to join is told, to be sure that it is the right one. */
  readonly clusterId: string;
  /** The state machine with all that stands around it, as the storage has restored it. */
  readonly store: State;
  /** The most requests that may be under way; more are refused as `busy`. */
  readonly maxPendingRequests: number;
  /** The most batches of writes that may be on their way to a majority; what comes meanwhile makes the next one. */
  readonly maxUncommittedBatches: number;
  /** The most commands in a batch, and the most that are applied in one go; by default 512. */
  readonly maxCommandsAtOnce?: number;
  /** The least growth of the log after which a snapshot is taken, in bytes. */
  readonly snapshotAfterBytes: number;
  /** How many bytes of a snapshot go into one message to another node. */
  readonly snapshotChunkBytes: number;
  /** For those who ask how the node is; a replica in a simulator has no machine of its own. */
  readonly hostFacts?: () => HostFacts;
}

/** What a replica wants done. Called from within its own methods: implementations must not call back into it. */
export interface ReplicaOutput<Asker> {
  send(to: NodeId, message: PeerMessage): void;
  /**
   * Delivers the result of a request: an array with one response, or a lazy iterable of pages. Encode or copy each
   * response immediately, because the next write may overwrite its bytes.
   *
   * In a node, `ClientListener.completeRequest` releases the request's memory budget, `ClientConnection.enqueue` encodes
   * the response, and `ClientListener.flush` writes it to the socket.
   */
  readonly respond: (asker: Asker, responses: Iterable<ClientResponse>) => void;
  /**
   * A subscriber takes its news from `news`, until one of the two ends it. Where that cannot be done, the subscriber
   * hears at once that it is over.
   */
  subscribed?(asker: Asker, news: NewsStream): void;
  tell(event: ReplicaEvent): void;
  /** Called before a leader blocks on fsync, so that buffered responses are not delayed by it. */
  flushResponses?(): void;
  /** Whether work that can wait should wait for the next call: during a turn this node hears nobody. */
  isTurnLong?(): boolean;
  /** The time in milliseconds, as it goes on within a turn. */
  now?(): number;
  /** Calls `sync`, and may take its time. */
  waitForDisk?(sync: () => void): void;
  /** The authenticated identity behind a request, which is logged with its commands. */
  principal?(requester: Asker): Principal | undefined;
  /** Whether this turn may answer more reads. If not, they wait for a later call, which `nextWakeMs` asks for. */
  hasRoomForAnswers?(): boolean;
  /** What `entry` has at `index` has been applied, with its result if it is a command. */
  applied?(entry: Entry, index: number, result: WriteResult | undefined): void;
  /** The store was restored from a snapshot that another node sent. */
  installed?(position: LogPosition): void;
}
