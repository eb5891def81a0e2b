/**
 * A node: a {@linkcode Replica} with its directory, its ports and its links, on any {@linkcode Platform}. `startNode`
 * of `src/platform/deno` runs one on this machine; the simulator runs many in one process.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, PeerEnvelope, PeerMessage } from "../../packraft/mod.ts";
import {
  appendPacket,
  ByteWriter,
  encodeMachineName,
  joinedHeaders,
  KEY_VALUE_NAME,
} from "../../packraft/mod.ts";
import { AccessPolicy } from "../auth/mod.ts";
import { detailsOfEvent, type Log, Narrator, Sightings } from "../observability/console/mod.ts";
import type { ReplicatedState } from "../state_machine/mod.ts";
import type { NodeInside } from "../observability/metrics/mod.ts";
import type { MemberAddress } from "../raft/mod.ts";
import { Replica, type ReplicaEvent } from "../replica/mod.ts";
import { sentenceOfEvent } from "../observability/log/message_format.ts";
import {
  type Cluster,
  isSameCluster,
  machineOf,
  STRANGER_NOTICE,
  strangerMemoryMs,
  Strangers,
} from "../replica/foreign_nodes.ts";
import type { DataDirectory } from "../storage/data_directory.ts";
import { type ClientAsker, ClientListener } from "./clients/client_listener.ts";
import { ConsoleDoor } from "./clients/console_gateway.ts";
import { TroubleLog } from "./throttled_log.ts";
import { LevelNames } from "./peers/level_names.ts";
import { LuidSource } from "./luids.ts";
import { memorySharesOf } from "./net/memory_pools.ts";
import { openDirectory, requireOwnMembers, storeOf } from "./lifecycle/bootstrap.ts";
import { insideOf } from "./introspection.ts";
import {
  amongOthersThanPinned,
  hopeless,
  inAnotherCluster,
  pinnedToAnother,
  runsElsewhere,
  withAnotherMachine,
} from "./lifecycle/fatal_errors.ts";
import { NodeEnding } from "./lifecycle/shutdown.ts";
import type { BareNodeOptions } from "./node_options.ts";
import type { MakeReplica, NodeParts } from "./dependencies.ts";
import {
  elsewhereNotice,
  type NodeAddresses,
  notAMember,
  sentenceOfNotice,
} from "./lifecycle/node_addresses.ts";
import { OwnAddress } from "./peers/advertised_address.ts";
import { PeerLinks, sentenceOfLoss } from "./peers/peer_links.ts";
import { PeerListener } from "./peers/peer_listener.ts";
import type { Platform, Ports } from "./platform.ts";
import { peerProblemOf } from "./net/certificate_policy.ts";
import { OTHER_DIGEST, pinSentence, recoverySentences } from "./lifecycle/recovery_messages.ts";
import { namedEvent } from "../observability/log/log.ts";
import { repeatedKindOf } from "./repeated_events.ts";
import { MAX_QUEUED_BYTES_PER_PEER, replicaOptions } from "./lifecycle/replica_options.ts";
import { TurnClock } from "./loop/loop_clock.ts";
import { TurnLoop } from "./loop/event_loop.ts";
import { TurnWatch } from "./loop/stall_detector.ts";

/** How long connecting to a peer may take, and how long a peer may take nothing of a write. */
const STALL_MS = 1_000;
/** The log mentions a recovery that takes at least this long. */
const TOLD_RECOVERY_MS = 1_000;

const newReplica: MakeReplica = (...parts) => new Replica(...parts);

export class Node {
  readonly #options: BareNodeOptions;
  readonly #parts: NodeParts;
  readonly #platform: Platform;
  readonly #log: Log;
  readonly #trouble: TroubleLog;
  readonly #watch: TurnWatch;
  readonly #luids = new LuidSource();
  /** The frame that was made last. Its link copies it. */
  readonly #frame = new ByteWriter();
  readonly #clock: TurnClock;
  readonly #loop: TurnLoop;
  readonly #ending: NodeEnding;
  readonly #directory: DataDirectory;
  readonly #replica: Replica<ClientAsker>;
  readonly #peerListener: PeerListener;
  readonly #clientListener: ClientListener;
  readonly #links: PeerLinks;
  readonly #addresses: NodeAddresses;
  readonly #ownAddress: OwnAddress;
  readonly #narrator: Narrator;
  readonly #sightings: Sightings;
  readonly #consoleDoor: ConsoleDoor | undefined;
  readonly #strangers: Strangers;
  /** Undefined in the first version of a program. */
  readonly #levelNames: LevelNames | undefined;
  /** What each envelope says of those, and of the state machine unless it is the key-value store. */
  readonly #ownHeaders: Uint8Array | undefined;
  #isPinChecked = false;
  #isStarted = false;

  /** Recovers the state from the directory. @throws {DraftyError} */
  constructor(options: BareNodeOptions, parts: NodeParts) {
    const { platform, log, paces } = parts;
    this.#options = options;
    this.#parts = parts;
    this.#platform = platform;
    const { config, serverMsgs = config.logsMessages, clientMsgs = config.logsMessages } = options;
    this.#strangers = new Strangers(strangerMemoryMs(config.electionTimeoutMs));
    this.#narrator = new Narrator({
      log: (line, details) => log?.(`node ${options.node} ${line}`, details),
      turn: () => this.#loop.turn,
      nextLuid: () => this.#luids.next("peer-message"),
      serverMsgs,
      clientMsgs,
      isPolite: options.isPolite ?? config.isPolite,
    });
    const clock = this.#clock = new TurnClock(platform);
    this.#sightings = new Sightings({ now: () => clock.now(), wallNow: () => platform.wallNow() }, paces);
    this.#log = this.#narrator.tell;
    const now = () => platform.now();
    const trouble = this.#trouble = new TroubleLog(this.#log, now);
    const watch = this.#watch = new TurnWatch(trouble, now);
    this.#loop = new TurnLoop({
      clock,
      platform,
      luids: this.#luids,
      watch,
      fail: (error) => this.#ending.fail(error),
    });
    this.#ending = new NodeEnding(options, parts, {
      handOver: (ended) => this.#loop.handle("the end", () => this.#replica.handOver(ended)),
      stopReplica: () => this.#replica.stop(),
      abortSnapshots: () => this.#replica.abortSnapshots(),
      disconnect: (graceMs, disconnected) => this.#disconnect(graceMs, disconnected),
      closeDirectory: () => this.#directory.close(),
    });
    const store = parts.store ?? storeOf(options, platform);
    if (store.levels.length > 0) this.#levelNames = new LevelNames(store.levels);
    const named = store.machineName === KEY_VALUE_NAME ? undefined : encodeMachineName(store.machineName);
    this.#ownHeaders = joinedHeaders(named, this.#levelNames?.header);
    const open = () => openDirectory(options, platform, store);
    this.#directory = watch.during(this.#loop.turn, "recovery", open, TOLD_RECOVERY_MS);
    try {
      requireOwnMembers(options, this.#directory.report.clusterUid);
      for (const [event, text] of Object.entries(recoverySentences(this.#directory))) {
        this.#log(`${this.#loop.turn} ${text}`, namedEvent(event));
      }
      if (store.hasOtherDigest) {
        this.#log(`${this.#loop.turn} ${OTHER_DIGEST}`, namedEvent("digest_mismatch", "warn"));
      }
      this.#replica = this.#makeReplica(store);
      this.#addresses = parts.addresses ??
        { listensAt: this.#replica.addressOf(options.node) ?? notAMember(options) };
      this.#requirePinnedCluster();
      this.#logConfigurationNotices(options);
    } catch (error) {
      this.letGo();
      throw error;
    }
    this.#ownAddress = new OwnAddress(
      this.#addresses,
      (isHeardAt) => this.#replica.claimedAddress(isHeardAt),
    );
    this.#links = this.#makeLinks(trouble);
    const onShortage = () => this.#clientListener.makeRoom();
    const shared = {
      luids: this.#luids,
      trouble,
      timers: clock,
      budgetTimers: platform,
      onShortage,
      shares: memorySharesOf(config.limits.memoryBytes, parts.machineBytes ?? 0),
      limits: config.limits,
      cluster: () => this.#cluster,
      trust: config,
    };
    this.#peerListener = new PeerListener({
      ...shared,
      cluster: () => this.#meantCluster,
      node: options.node,
      machine: store.machineName,
      receive: (envelope, message) => this.#loop.handle(message.type, this.#receive, envelope, message),
      receiveStranger: (envelope, message) => this.#receiveStranger(envelope, message),
    });
    const { ownRequests, machine } = store;
    this.#clientListener = new ClientListener({
      ...shared,
      watch,
      machine,
      access: options.access ?? new AccessPolicy(),
      isKeyValueStore: ownRequests !== undefined,
      request: (asker, request) => this.#loop.handle(request.type, this.#request, asker, request),
    });
    if (options.hasConsole ?? config.hasConsole) this.#consoleDoor = new ConsoleDoor(this.inside);
  }

  #logConfigurationNotices(options: BareNodeOptions): void {
    const { config } = options;
    // Only a commit shows that the pin does not fit, and the last node of a new cluster never sees one.
    if (config.idPin !== undefined && !this.#isPinChecked) {
      this.#log(`${this.#loop.turn} ${pinSentence(config)}`, namedEvent("cluster_pinned"));
    }
    const notice = elsewhereNotice(options.node, this.#addresses, this.#replica.addressOf(options.node));
    if (notice !== undefined) {
      this.#log(
        `${this.#loop.turn} ${sentenceOfNotice(notice, options.advise)}`,
        namedEvent("address_mismatch"),
      );
    }
  }

  /** Begins to receive and to send. */
  listenAt({ peer, client }: Ports): void {
    this.#peerListener.listenAt(peer);
    this.#clientListener.listenAt(client);
    this.#isStarted = true;
    this.#loop.begin(this.#replica);
  }

  /** Releases the data directory. */
  letGo(): void {
    this.#ending.letGo();
  }

  /** Where the node listens. */
  get address(): MemberAddress {
    return this.#addresses.listensAt;
  }

  /** Whether anybody uses the console. */
  get isWatched(): boolean {
    return this.#narrator.listeners.size > 0;
  }

  /** Stops the node cleanly (`shutdown.ts`). `ended` is called as always. */
  stop(): void {
    this.#ending.stop();
  }

  /** Stops receiving and sending. Answers that are on their way have `graceMs` to leave. */
  #disconnect(graceMs: number, disconnected: () => void): void {
    this.#loop.end();
    this.#links.close();
    let left = 2;
    const closed = () => {
      if (--left === 0) disconnected();
    };
    this.#peerListener.close(closed);
    this.#clientListener.close(graceMs, closed);
  }

  // ---------------------------------------------------------------------------------- what arrives

  readonly #receive = (envelope: PeerEnvelope, message: PeerMessage): void => {
    const { from, luid } = envelope;
    this.#narrator.received(from, message, luid);
    this.#sightings.received(from, message);
    this.#strangers.heardOwn(from);
    this.#links.heard(from, envelope);
    const speaker = this.#levelNames?.checked(
      envelope,
      this.#replica.committedConfiguration.levels?.length ?? 0,
    );
    this.#replica.receive(from, message, speaker ?? envelope);
  };

  /** Why this node cannot go on, if most of its voters are like this one. */
  #errorAmong(stranger: PeerEnvelope, hasEntries: boolean): Error {
    if (isSameCluster(stranger, this.#meantCluster)) {
      const own = this.#replica.store.machineName;
      return withAnotherMachine(this.#options, { own, theirs: machineOf(stranger), hasEntries });
    }
    if (isSameCluster(stranger, this.#clusterOfData)) return amongOthersThanPinned(this.#options, stranger);
    return inAnotherCluster(this.#options, this.#clusterOfData, stranger);
  }

  /** Tells a node of another cluster that it has the wrong address, or learns that this node has. */
  #receiveStranger(envelope: PeerEnvelope, message: PeerMessage): void {
    if (this.#ending.hasEnded) return;
    const { committedConfiguration, leader, lastLogIndex } = this.#replica.view();
    const voters = committedConfiguration.members.filter(({ role }) => role === "voter").map(({ id }) => id);
    const nowMs = this.#platform.now();
    if (this.#strangers.heardStranger(envelope.from, { voters, hasLeader: leader !== 0 }, nowMs)) {
      return this.#ending.fail(this.#errorAmong(envelope, lastLogIndex > 0));
    }
    if (!this.#strangers.mayTell(message, nowMs)) return;
    const notice = this.#packetTo(envelope.from, STRANGER_NOTICE, "");
    this.#links.sendToStranger(envelope, notice);
  }

  readonly #request = (asker: ClientAsker, request: ClientRequest): void => {
    if (request.type === "ConsoleRequest" && this.#consoleDoor !== undefined) {
      return this.#answerAfterFlush(asker, this.#consoleDoor.handle(asker, request));
    }
    this.#narrator.asked(asker, request);
    if (request.type !== "StatusRequest" || !request.includeActivity) {
      return this.#replica.request(asker, request);
    }
    this.#clientListener.completeRequest(asker, [{ ...this.#replica.status(), ...this.#sightings.report() }]);
  };

  #answerAfterFlush(asker: ClientAsker, answer: () => ClientResponse): void {
    this.#platform.soon(() => this.#clientListener.completeRequest(asker, [answer()]));
  }

  // ----------------------------------------------------------------------------------- what leaves

  #send(to: number, message: PeerMessage): void {
    const luid = this.#narrator.nextLuid();
    this.#sightings.sent(to, message, this.#narrator.sent(to, message, luid));
    const frame = this.#packetTo(to, message, luid);
    if (message.type === "RejoinResponse") this.#links.sendAnew(to, frame);
    else this.#links.send(to, frame);
  }

  #packetTo(to: number, message: PeerMessage, luid: string): Uint8Array {
    const { host, peerPort, addressIndex } = this.#ownAddress.said;
    // Written field by field: to merge the parts took a third of a follower's work for a heartbeat.
    const envelope = {
      clusterId: this.#options.config.clusterId,
      clusterUid: this.#replica.clusterUid,
      from: this.#options.node,
      to,
      life: this.#replica.life,
      wallMs: this.#loop.wallMs,
      level: this.#replica.store.levels.length,
      luid,
      host,
      peerPort,
      addressIndex,
      headers: joinedHeaders(this.#ownHeaders, this.#parts.outgoing?.headers),
    };
    this.#frame.reset();
    appendPacket(this.#frame, { family: "peer", envelope, message });
    return this.#frame.view();
  }

  get #cluster(): Cluster {
    return { clusterId: this.#options.config.clusterId, clusterUid: this.#replica.clusterUid };
  }

  /** Damage may have taken the entry with the uid. The headers of the other files still say whose they are. */
  get #clusterOfData(): Cluster {
    const clusterUid = this.#replica.clusterUid || this.#directory.report.clusterUid;
    return { clusterId: this.#options.config.clusterId, clusterUid };
  }

  /**
   * Whose nodes this one listens to. Without the pin, an empty disk would begin a life in any cluster that speaks first.
   * The node does not show the pin as its uid: others would take that for a past, and a wrong pin could end them.
   */
  get #meantCluster(): Cluster {
    const own = this.#clusterOfData;
    return own.clusterUid === "" ? { ...own, clusterUid: this.#options.config.idPin ?? "" } : own;
  }

  #tell(event: ReplicaEvent): void {
    // There are as many commits as writes, so the log leaves them out. The log of messages shows each.
    if (event.kind === "committed") return this.#requirePinnedCluster();
    this.#sightings.happened(event);
    if (this.#parts.log !== undefined || this.isWatched) this.#logEvent(event);
    this.#ending.followMembership(event);
    if (event.kind === "runsElsewhere") this.#ending.failSoon(runsElsewhere(this.#options));
    if (event.kind === "rejoinImpossible") {
      this.#ending.failSoon(hopeless(this.#options, this.#directory.report, event.without));
    }
  }

  #logEvent(event: ReplicaEvent): void {
    const kind = repeatedKindOf(event);
    const log = kind === undefined ? this.#log : this.#trouble.logFor(kind);
    log?.(`${this.#loop.turn} ${sentenceOfEvent(event)}`, detailsOfEvent(event));
  }

  // ----------------------------------------------------------------------------------- how it is made

  #makeReplica(store: ReplicatedState): Replica<ClientAsker> {
    const { platform, hostFacts, makeReplica = newReplica } = this.#parts;
    return makeReplica(
      replicaOptions(this.#options, this.#directory, store, platform, hostFacts),
      {
        send: (to, message) => this.#send(to, message),
        respond: (asker, responses) => {
          this.#clientListener.completeRequest(asker, this.#narrator.logResponses(asker, responses));
        },
        subscribed: (asker, news) => this.#clientListener.tell(asker, news),
        flushResponses: () => this.#clientListener.flush(),
        tell: (event) => this.#tell(event),
        principal: (requester) => requester.principal,
        hasRoomForAnswers: () => this.#clientListener.hasRoomForAnswers,
        isTurnLong: () => this.#watch.isLong,
        now: () => platform.now(),
        waitForDisk: (sync) => this.#watch.waitForDisk(sync),
      },
      platform.now(),
      platform.steadyNow(),
    );
  }

  /** The node as its console and its metrics see it. */
  get inside(): NodeInside {
    return insideOf(this.#options.config, this.#platform, this.#parts.hostFacts, {
      replica: this.#replica,
      narrator: this.#narrator,
      directory: this.#directory,
      links: this.#links,
      watch: this.#watch,
      peerListener: this.#peerListener,
      clientListener: this.#clientListener,
    });
  }

  #makeLinks(trouble: TroubleLog): PeerLinks {
    const { config } = this.#options;
    return new PeerLinks({
      platform: {
        now: () => this.#clock.now(),
        after: (delayMs, run) => this.#platform.after(delayMs, run),
        connect: (host, port, on) => this.#platform.connect(host, port, on),
      },
      lingerMs: config.lingerMs,
      stallMs: STALL_MS,
      maxQueuedBytes: MAX_QUEUED_BYTES_PER_PEER,
      addressOf: (node) => this.#replica.addressOf(node),
      problemOf: (stream, node) => peerProblemOf(stream, config, node),
      committed: () => this.#replica.committedConfiguration,
      view: () => this.#replica.view(),
      onLoss: (node, ...loss) =>
        trouble.say(`link ${node}`, sentenceOfLoss(node, ...loss), {
          level: "warn",
          fields: { trouble: "link", peer: node },
        }),
    });
  }

  /** Stops the node if the configuration names another cluster than the directory: nobody should get the wrong data. */
  #requirePinnedCluster(): void {
    if (this.#isPinChecked) return;
    const own = this.#clusterOfData;
    if (own.clusterUid === "") return;
    this.#isPinChecked = true;
    const { idPin } = this.#options.config;
    if (idPin === undefined || idPin === own.clusterUid) return;
    const error = pinnedToAnother(this.#options, own);
    if (this.#isStarted) this.#ending.failSoon(error);
    else throw error;
  }
}
