/**
 * The replica of a simulated node. The checker sees all that goes in and out of it, and a mutant may change that. The
 * rest of the node is the one that ships, and knows of neither.
 *
 * @module
 */
import {
  ByteArena,
  type ClientRequest,
  type ClientResponse,
  type Entry,
  type PeerMessage,
  singlesOf,
} from "../../../packraft/mod.ts";
import type { Store } from "../../kv/mod.ts";
import type { ClientAsker } from "../../node/mod.ts";
import type { NodeId, RaftView, Speaker } from "../../raft/mod.ts";
import { Replica, type ReplicaEvent, type ReplicaOptions, type ReplicaOutput } from "../../replica/mod.ts";
import { AnswerWatch } from "./response_checker.ts";
import type { MachineWorld } from "../host_world.ts";
import type { MutantHooks } from "../mutant.ts";
import { ITS_QUESTION, judgeForOnlooker, ONLOOKER } from "../workload/stale_reader.ts";

/** Who looks on. */
export interface Watch {
  readonly node: NodeId;
  readonly world: MachineWorld;
  readonly hooks: MutantHooks;
  /** The true time at which what is done now is done. */
  readonly trueMs: () => number;
  readonly onApplied: () => void;
  readonly onEvent: (event: ReplicaEvent) => void;
}

interface Asked {
  readonly request: ClientRequest;
  readonly askedMs: number;
}

/** Sums of times differ by less than this if they stand for the same moment. */
const SAME_MOMENT_MS = 0.001;

export class WatchedReplica extends Replica<ClientAsker, Store> {
  readonly #watch: Watch;
  readonly #output: ReplicaOutput<ClientAsker>;
  readonly #answers = new AnswerWatch();
  readonly #asked = new Map<ClientAsker, Asked>();
  /** What the onlooker heard last: up to which entry the state is, and since when, by the true time, it is current. */
  #shownUpTo = -1;
  #shownSinceMs = -Infinity;

  constructor(
    options: ReplicaOptions<Store>,
    output: ReplicaOutput<ClientAsker>,
    nowMs: number,
    steadyMs: number,
    watch: Watch,
  ) {
    const { node, world: { checker } } = watch;
    let singles: readonly Entry[] = [];
    const watched: ReplicaOutput<ClientAsker> = {
      ...output,
      send: (to, message) => this.#send(to, message),
      respond: (asker, responses) => this.#checkAndRespond(asker, responses),
      tell: (event) => {
        this.#noteEvent(event);
        output.tell(event);
      },
      applied: (entry, index, result) => {
        if (index === entry.index) singles = singlesOf(entry);
        checker.onApplied(node, singles[index - entry.index] ?? entry, result, this.store.digest);
        watch.onApplied();
      },
      installed: (position) => checker.onInstalled(node, position, this.store.digest, this.view()),
    };
    super(options, watched, nowMs, steadyMs);
    this.#watch = watch;
    this.#output = output;
  }

  // --------------------------------------------------------------------------------------- what goes in

  /** A turn begins. */
  override advance(nowMs: number, steadyMs?: number, wallMs?: number): void {
    this.#answers.end(this.#watch.node);
    super.advance(nowMs, steadyMs, wallMs);
  }

  override receive(from: NodeId, message: PeerMessage, speaker: Speaker = {}): void {
    this.#answers.received(from, message);
    const { node, world, hooks: { receive, lifeOf } } = this.#watch;
    const taken = receive === undefined ? message : receive(message, from, this.view());
    const heard = lifeOf === undefined
      ? speaker
      : { ...speaker, life: lifeOf(speaker.life ?? 0, from, this.view()) };
    if (taken !== undefined) super.receive(from, world.checker.wrongStates.asSeenBy(node, taken), heard);
  }

  override request(asker: ClientAsker, request: ClientRequest): void {
    const { node, world } = this.#watch;
    this.#asked.set(asker, { request: ownRequest(request), askedMs: world.queue.nowMs });
    world.onRequest(node, asker.client.stream.remoteHost, request);
    this.#ask(asker, request);
  }

  override flush(): void {
    super.flush();
    const view = this.view();
    this.#maybeShow(view);
    if (this.isBlocked) this.#answers.forgive();
    const { durableIndex, lastIndex } = view.log;
    this.#answers.isApplyingFirst = view.role === "follower" &&
      view.lastApplied < Math.min(view.commitIndex, durableIndex) &&
      durableIndex < lastIndex;
    this.#answers.end(this.#watch.node);
    const { node, world: { checker, queue } } = this.#watch;
    checker.afterStep(node, view);
    checker.times.check(node, this.store, queue.nowMs);
  }

  /**
   * Lets the onlooker ask, unless it would hear the same again: the same state, current since the same moment. What
   * was answered meanwhile was answered after that moment.
   */
  #maybeShow({ lastApplied, ageMs = Infinity }: RaftView): void {
    const { hooks, world } = this.#watch;
    const sinceMs = world.queue.nowMs - ageMs;
    const isKnown = lastApplied === this.#shownUpTo && sinceMs < this.#shownSinceMs + SAME_MOMENT_MS;
    if (isKnown && hooks.answer === undefined) return;
    this.#shownUpTo = lastApplied;
    this.#shownSinceMs = sinceMs;
    this.#ask(ONLOOKER, ITS_QUESTION);
  }

  #ask(asker: ClientAsker, request: ClientRequest): void {
    const answer = this.#watch.hooks.answer?.(request, this);
    if (answer === undefined) super.request(asker, request);
    else this.#checkAndRespond(asker, [answer]);
  }

  // -------------------------------------------------------------------------------------- what comes out

  #send(to: NodeId, message: PeerMessage): void {
    const { node, world, hooks: { send }, trueMs } = this.#watch;
    const sent = send === undefined ? message : send(message, to, this.view());
    if (sent === undefined) return;
    this.#answers.sent(to, sent);
    world.checker.onSend(node, to, sent);
    world.onMessage(node, to, sent, trueMs());
    this.#output.send(to, world.checker.wrongStates.asSeenBy(node, sent));
  }

  #checkAndRespond(asker: ClientAsker, responses: Iterable<ClientResponse>): void {
    const { node, world, hooks: { respond }, trueMs } = this.#watch;
    if (asker === ONLOOKER) return judgeForOnlooker(node, world, [...responses]);
    const asked = this.#asked.get(asker);
    this.#asked.delete(asker);
    if (!Array.isArray(responses) || asked === undefined) return this.#output.respond(asker, responses);
    const left: readonly ClientResponse[] = respond?.(responses) ?? responses;
    const [first] = left;
    if (first !== undefined) {
      const { remoteHost } = asker.client.stream;
      world.onAnswer(node, remoteHost, asked.request, first, { askedMs: asked.askedMs, departMs: trueMs() });
    }
    this.#output.respond(asker, left);
  }

  #noteEvent(event: ReplicaEvent): void {
    const { node, world: { checker }, onEvent } = this.#watch;
    if (event.kind === "truncated") checker.onTruncated(node, event.after, this.view());
    if (event.kind === "leader") checker.onLeader(node, event.term, event.leader);
    if (event.kind === "ignored") this.#answers.ignored(event.from, event.type);
    if (event.kind === "snapshotRefused") this.#answers.ignored(event.from, "InstallSnapshotRequest");
    onEvent(event);
  }
}

const REQUEST_BYTES = new ByteArena();
const own = (bytes: Uint8Array) => REQUEST_BYTES.copy(bytes);

/** A request with its own bytes, because the buffer that it came in is used again. */
function ownRequest(request: ClientRequest): ClientRequest {
  switch (request.type) {
    case "PutRequest": {
      const { clientId, key, value } = request;
      return { ...request, clientId: own(clientId), key: own(key), value: own(value) };
    }
    case "SubmitRequest":
      return { ...request, clientId: own(request.clientId), command: own(request.command) };
    case "QueryRequest":
      return { ...request, question: own(request.question) };
    case "DeleteRequest":
      return { ...request, clientId: own(request.clientId), key: own(request.key) };
    case "PutManyRequest":
      return {
        ...request,
        clientId: own(request.clientId),
        pairs: request.pairs.map(({ key, value }) => ({ key: own(key), value: own(value) })),
      };
    case "GetRequest":
      return { ...request, key: own(request.key) };
    default:
      return request;
  }
}
