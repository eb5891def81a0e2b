/**
 * A replica (node 1) for which the test plays the peers, the clients and the disk.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  type PeerMessage,
  type ReadMode,
  splitBatches,
} from "../../../packraft/mod.ts";
import { Store } from "../../../src/kv/mod.ts";
import { Replica, type ReplicaEvent, type WatchStream } from "../../../src/replica/mod.ts";
import { displacedError, StorageBlockedError } from "../../../src/storage/errors.ts";
import { FileSystemError } from "../../../src/storage/file_system.ts";
import { createStubStorage } from "./stub_storage.ts";
import { acknowledgement, advanceTime, createRaftOptions, votesFor } from "./options.ts";
import { INSTANT_DISK } from "../storage/blocking.ts";

const encoder = new TextEncoder();

/** Records the replica's side effects in order. */
export class Fixture {
  readonly effects: string[] = [];
  readonly sent: { to: number; message: PeerMessage }[] = [];
  readonly responses = new Map<string, ClientResponse[]>();
  readonly events: ReplicaEvent[] = [];
  readonly replica: Replica<string, Store>;
  /** Disk calls wait for `completeWrite`. */
  isDiskPaused = false;
  readonly #diskCalls: Parameters<typeof INSTANT_DISK.callDisk>[] = [];
  diskFails = false;
  diskIsFull = false;
  filesAreMissing = false;
  /** Makes the replica defer optional work to the next flush. */
  isIterationLong = false;
  /** Simulated apply time. */
  msPerCommand = 0;
  /** Keeps responses unconsumed, as a slow client would. */
  isReaderSlow = false;
  readonly unconsumed: Iterable<ClientResponse>[] = [];
  readonly subscriptions: WatchStream[] = [];
  nowMs = 0;

  constructor(
    voters: readonly number[],
    maxPendingRequests = 10,
    limits: { maxUnwrittenBytes?: number } = {},
  ) {
    const storage = createStubStorage({
      append: (persist) => {
        if (this.diskIsFull) {
          throw new StorageBlockedError(new FileSystemError("noSpace", "append", "/log", "disk full"));
        }
        if (this.filesAreMissing) throw displacedError("/log", "removed");
        this.effects.push(`append ${splitBatches(persist.entries).map((entry) => entry.index).join(",")}`);
      },
      sync: () => {
        if (this.diskFails) throw new Error("EIO");
        this.effects.push("sync");
      },
    });
    this.replica = new Replica(
      {
        raft: createRaftOptions(voters),
        storage,
        store: new Store(),
        clusterId: "drafty",
        applyStepMs: 10,
        maxPendingRequests,
        maxUncommittedBatches: 2,
        snapshotAfterBytes: 1_000_000,
        snapshotChunkBytes: 1_000,
        ...limits,
      },
      {
        wake: () => {},
        callDisk: (...call) =>
          this.isDiskPaused ? this.#diskCalls.push(call) : INSTANT_DISK.callDisk(...call),
        send: (to, message) => {
          this.sent.push({ to, message });
          this.effects.push(`send ${message.type} to ${to}`);
        },
        respond: (luid, responses) => {
          if (this.isReaderSlow) return void this.unconsumed.push(responses);
          this.responses.set(luid, [...responses]);
          this.effects.push(`respond ${luid}`);
        },
        subscribed: (_luid, stream) => this.subscriptions.push(stream),
        applied: (_entry, index) => {
          this.effects.push(`apply ${index}`);
          this.nowMs += this.msPerCommand;
        },
        now: () => this.nowMs,
        emit: (event) => this.events.push(event),
        hasTime: () => !this.isIterationLong,
      },
      0,
    );
  }

  /** Elects the replica with node 2's vote. */
  lead(): void {
    this.wait(200);
    for (const vote of votesFor(1)) this.receive(2, vote);
    this.effects.length = 0;
  }

  /** Elects the replica, then commits and applies its no-op. */
  leadSettled(): void {
    this.lead();
    this.acknowledge(1);
    this.effects.length = 0;
  }

  /** Lets the paused write run up to its fsync, and flushes. */
  completeWrite(): void {
    for (let call; (call = this.#diskCalls.shift()) !== undefined;) INSTANT_DISK.callDisk(...call);
    this.replica.flush();
  }

  wait(ms: number): void {
    advanceTime(this.replica, this.nowMs, this.nowMs + ms);
    this.nowMs += ms;
  }

  /** Simulates a process pause: time advances without intermediate wakeups. */
  stall(ms: number): void {
    this.nowMs += ms;
    this.replica.advance(this.nowMs);
    this.replica.flush();
  }

  /** Delivers a message and returns the messages sent as a result. */
  receive(from: number, message: PeerMessage): PeerMessage[] {
    this.sent.length = 0;
    this.replica.receive(from, message);
    this.replica.flush();
    return this.sent.map(({ message }) => message);
  }

  /** Acknowledges the log up to `matchIndex` and the latest read round on behalf of `from`. */
  acknowledge(matchIndex: number, from = 2): void {
    const { roleState } = this.replica.view();
    const readRound = roleState.name === "leader" ? roleState.reads.round : 0;
    this.receive(from, acknowledgement(1, matchIndex, { readRound }));
  }

  /** Sends a request, flushes and returns the first response, if any. */
  sendRequest(luid: string, request: ClientRequest): ClientResponse | undefined {
    this.replica.request(luid, request);
    this.replica.flush();
    return this.responses.get(luid)?.[0];
  }

  get(luid: string, mode: ReadMode = "leader"): ClientResponse | undefined {
    return this.sendRequest(luid, { type: "GetRequest", key: encoder.encode("k"), mode });
  }

  /** The response type, an error's code and outcome, or "none". */
  outcome(luid: string): string {
    const [response] = this.responses.get(luid) ?? [];
    if (response === undefined) return "none";
    return response.type === "ErrorResponse" ? `${response.code} ${response.outcome}` : response.type;
  }

  put(luid: string, sequence: number, value = "v"): void {
    const session = { clientId: new Uint8Array(16), sequence, acknowledgedUpTo: 0 };
    this.replica.request(luid, {
      type: "PutRequest",
      ...session,
      key: encoder.encode("k"),
      value: encoder.encode(value),
    });
  }
}
