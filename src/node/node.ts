/**
 * A node: a {@linkcode Replica} with its directory, its ports and its links, on any {@linkcode Platform}. `startNode`
 * of `src/platform/deno` runs one on this machine; the simulator runs many in one process.
 *
 * @module
 */
import {
  appendPacket,
  ByteWriter,
  type ClientRequest,
  type ClientRequestOf,
  type ClientResponse,
  crc32,
  decodeMembership,
  encodeLevelMarks,
  encodeMachineName,
  encodeMembership,
  joinedHeaders,
  KEY_VALUE_NAME,
  levelMarksIn,
  MAX_LEVEL_MARKS,
  type PeerEnvelope,
  type PeerMessage,
} from "../../packraft/mod.ts";
import { AccessPolicy } from "../auth/mod.ts";
import { ADDRESS_BOOK, isAnyAddress, isHeardAt } from "../config/addresses/mod.ts";
import type { ClusterConfig } from "../config/mod.ts";
import {
  type ConsoleNode,
  Consoles,
  detailsOfEvent,
  type Log,
  Narrator,
  Sightings,
} from "../observability/console/mod.ts";
import { namedEvent, sentenceOfEvent } from "../observability/mod.ts";
import type { NodeInside } from "../observability/metrics/mod.ts";
import { lastIndexAfter, type MemberAddress } from "../raft/mod.ts";
import {
  type Cluster,
  type HostFacts,
  isSameCluster,
  machineOf,
  notFromHere,
  Replica,
  type ReplicaEvent,
  type ReplicaOptions,
  STRANGER_NOTICE,
  strangerMemoryMs,
  Strangers,
} from "../replica/mod.ts";
import type { ReplicatedState } from "../state_machine/mod.ts";
import { type DataDirectory, describeDamage, type DurableStorage } from "../storage/mod.ts";
import { type ClientAsker, ClientListener } from "./clients/client_listener.ts";
import type { MakeReplica, NodeParts } from "./dependencies.ts";
import { beginningOf, openDirectory, requireOwnMembers, storeOf } from "./lifecycle/bootstrap.ts";
import {
  amongOthersThanPinned,
  hopeless,
  inAnotherCluster,
  pinnedToAnother,
  runsElsewhere,
  withAnotherMachine,
} from "./lifecycle/fatal_errors.ts";
import {
  elsewhereNotice,
  type NodeAddresses,
  notAMember,
  sentenceOfNotice,
} from "./lifecycle/node_addresses.ts";
import { NodeEnding } from "./lifecycle/shutdown.ts";
import { TurnLoop } from "./loop/event_loop.ts";
import { TurnClock } from "./loop/loop_clock.ts";
import { TurnWatch } from "./loop/stall_detector.ts";
import { LuidSource } from "./luids.ts";
import { isFromHere } from "./net/addresses.ts";
import { peerProblemOf } from "./net/certificate_policy.ts";
import { memorySharesOf } from "./net/memory_pools.ts";
import type { BareNodeOptions, NodeOptions } from "./node_options.ts";
import { PeerLinks, sentenceOfLoss } from "./peers/peer_links.ts";
import { PeerListener } from "./peers/peer_listener.ts";
import type { Platform, Ports, Timers } from "./platform.ts";
import { TroubleLog } from "./throttled_log.ts";

const MAX_PENDING_REQUESTS = 65_536;
/**
 * One batch is on its way while the next one is put together. More would make batches smaller, and syncs and messages
 * more frequent.
 */
const MAX_UNCOMMITTED_BATCHES = 2;
const MAX_APPEND_BYTES = 1024 * 1024;
/**
 * How much of the log stays beside a snapshot, so that a follower that was away for a moment needs no
 * snapshot.
 */
const KEPT_LOG_BYTES = 8 * 1024 * 1024;
/**
 * How much of the applied log stays in memory. Followers that lack older entries get them from the disk. With 2 MiB,
 * entries lived long enough to count as old, and V8 searched the whole heap twice a second to free them.
 */
const LOADED_LOG_BYTES = 256 * 1024;
const SNAPSHOT_CHUNK_BYTES = 512 * 1024;
const MAX_INFLIGHT_APPENDS = 32;
const MAX_INFLIGHT_BYTES = 16 * 1024 * 1024;
/**
 * A whole window of appends fits, with heartbeats beside it. A smaller queue would drop appends while a follower
 * catches up.
 */
const MAX_QUEUED_BYTES_PER_PEER = MAX_INFLIGHT_BYTES + 4 * MAX_APPEND_BYTES;
/** The clock of each life starts at a random time up to this, so that times of two lives are never compared. */
const MAX_CLOCK_ORIGIN = 2 ** 48;

const OTHER_DIGEST =
  "has restored its snapshot, and its state machine has another digest than it had then: " +
  "unless this build computes the digest in a new way, capture() has left out a part of the state";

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

/**
 * Lets clients reach the console of a node through its client port. Only clients on this machine can, and only if the
 * operator allows it at the start: the console shows what clients write, and can make a leader step down.
 */
class ConsoleDoor {
  readonly #consoles: Consoles<object>;

  constructor(node: ConsoleNode) {
    this.#consoles = new Consoles(node);
  }

  /** Carries out a typed line within a turn. The returned function gives the answer; call it when the turn is over. */
  handle({ client }: ClientAsker, { line }: ClientRequestOf<"ConsoleRequest">): () => ClientResponse {
    return isFromHere(client.stream) ? this.#consoles.run(client, line) : notFromHere;
  }
}

interface InsideParts {
  readonly replica: NodeInside["replica"];
  readonly narrator: Narrator;
  readonly directory: Pick<DurableStorage, "logBytes">;
  readonly links: Pick<PeerLinks, "reports" | "lostMessageCount">;
  readonly watch: Pick<TurnWatch, "longCount">;
  readonly peerListener: Pick<PeerListener, "counts" | "memory">;
  readonly clientListener: Pick<ClientListener, "counts" | "memory" | "refusals">;
}

/** A node as its console and its metrics see it. */
function insideOf(
  config: ClusterConfig,
  timers: Pick<Timers, "now">,
  hostFacts: () => HostFacts,
  { replica, narrator, directory, links, watch, peerListener, clientListener }: InsideParts,
): NodeInside {
  return {
    replica,
    narrator,
    config,
    clusterId: config.clusterId,
    now: () => timers.now(),
    uptimeMs: () => hostFacts().uptimeMs,
    links: () => links.reports(),
    lostMessageCount: () => links.lostMessageCount,
    refusalsAtDoor: clientListener.refusals,
    connectionCounts: () => ({ clients: clientListener.counts.open, peers: peerListener.counts.open }),
    doors: () => ({ client: clientListener.counts, peer: peerListener.counts }),
    logBytes: () => directory.logBytes,
    longTurnCount: () => watch.longCount,
    memory: () => [...clientListener.memory, ...peerListener.memory],
  };
}

// Describes the data directory of a node in the log when the node starts.

/** For a directory that belongs to no cluster yet. */
function pinSentence({ idPin, source }: ClusterConfig): string {
  return `belongs to no cluster yet, and serves only the one with uid ${idPin} (expected_uid of ${source}); ` +
    "a new cluster draws another uid, so it can begin only without expected_uid";
}

/** Returns the messages to log, by event name. */
function recoverySentences({ recovered, report }: DataDirectory): Record<string, string> {
  const { hardState, base, entries, snapshot, recall } = recovered;
  const { cutBytes, tear, damage, copied, missingSegment } = report;
  const lastIndex = lastIndexAfter(base, entries);
  const from = snapshot.index === 0 ? "" : ` and a snapshot up to entry ${snapshot.index}`;
  const log = entries.length === 0 ? "an empty log" : `a log of entries ${base.index + 1} to ${lastIndex}`;
  const sentences: Record<string, string> = {
    log_loaded: `has ${log}${from}, is in term ${hardState.currentTerm}`,
  };
  if (cutBytes > 0) {
    sentences.torn_tail_truncated = `has cut a torn tail of ${cutBytes} B after entry ${lastIndex}: ${tear}`;
  }
  if (damage !== undefined) {
    sentences.disk_damaged = `finds its disk damaged: ${describeDamage(damage)}; ` +
      "it takes no part until it has found out from the others what it may have promised";
  } else if (missingSegment !== undefined) {
    sentences.segment_missing =
      `lacks its last segment, ${missingSegment}: it asks the others what it may have promised`;
  } else if (hardState.doubt?.kind === "putBack") {
    sentences.disk_rolled_back =
      "was put back, as a leader has told it: it asks the others what it may have promised";
  } else if (recall === "lost") {
    sentences.disk_untrusted =
      "does not trust its disk, as it was told: it asks the others what it may have promised";
  }
  if (copied !== undefined && recall === "copied") {
    sentences.files_restored =
      `finds its files copied or put back: ${copied}; it asks the others whether it has promised more since`;
  }
  return sentences;
}

/** The options that a real node gives its replica: its limits, and values from the configuration. */
function replicaOptions(
  options: NodeOptions,
  storage: DurableStorage,
  store: ReplicatedState,
  platform: Pick<Platform, "random" | "randomBytes">,
  hostFacts: () => HostFacts,
): ReplicaOptions {
  const { config, node, isNewCluster = false } = options;
  return {
    raft: {
      id: node,
      configuration: beginningOf(options),
      codec: { encode: encodeMembership, decode: decodeMembership },
      addresses: ADDRESS_BOOK,
      heartbeatMs: config.heartbeatMs,
      electionTimeoutMs: config.electionTimeoutMs,
      maxAppendBytes: MAX_APPEND_BYTES,
      keptLogBytes: KEPT_LOG_BYTES,
      loadedLogBytes: LOADED_LOG_BYTES,
      maxInflightAppends: MAX_INFLIGHT_APPENDS,
      maxInflightBytes: MAX_INFLIGHT_BYTES,
      clockOrigin: 1 + Math.floor(platform.random() * MAX_CLOCK_ORIGIN),
      random: () => platform.random(),
      drawClusterUid: () => platform.randomBytes(16).toHex(),
      isNewCluster,
    },
    clusterId: config.clusterId,
    storage,
    store,
    maxPendingRequests: MAX_PENDING_REQUESTS,
    maxUncommittedBatches: MAX_UNCOMMITTED_BATCHES,
    snapshotAfterBytes: config.snapshotAfterBytes,
    snapshotChunkBytes: SNAPSHOT_CHUNK_BYTES,
    hostFacts,
  };
}

type SaidAddress = Pick<PeerEnvelope, "host" | "peerPort" | "addressIndex">;

/** Finds the address for a node that hears what `isHeardAt` says, in the configurations of its log. */
type ClaimAddress = (
  isHeardAt: (address: MemberAddress) => boolean,
) => { readonly address: MemberAddress; readonly index: number } | undefined;

/** The address that a node gives for itself in each message, so that the others find it after it has moved. */
class OwnAddress {
  readonly #foundAt: MemberAddress;
  readonly #isHeardAt: (address: MemberAddress) => boolean;
  readonly #claim: ClaimAddress;
  /** The last answer, and the host from which it was made: it hardly ever changes. */
  #last: SaidAddress & { readonly of: string } | undefined;

  constructor({ listensAt, foundAt = listensAt }: NodeAddresses, claim: ClaimAddress) {
    // A node that listens on all interfaces is reachable wherever the others look for it. Any other is where the file
    // says.
    const ears = isAnyAddress(listensAt.host) ? listensAt : foundAt;
    this.#foundAt = foundAt;
    this.#isHeardAt = (address) => isHeardAt(address, ears);
    this.#claim = claim;
  }

  /** The address to say now: from a configuration, or where the node listens. */
  get said(): SaidAddress {
    const claimed = this.#claim(this.#isHeardAt);
    const { host, peerPort } = claimed?.address ?? this.#foundAt;
    const addressIndex = claimed?.index ?? 0;
    const last = this.#last;
    if (last?.of === host && last.peerPort === peerPort && last.addressIndex === addressIndex) return last;
    this.#last = { of: host, host: isAnyAddress(host) ? "" : host, peerPort, addressIndex };
    return this.#last;
  }
}

/**
 * Notices a peer that has other names for its feature levels.
 *
 * Nodes tell each other how many levels they know, and a leader logs its own names when all know as many. Each node with
 * other names would then end, even a majority. So each envelope has checksums of the names, and a level with another name
 * counts as one that the peer does not know.
 */
export class LevelNames {
  /** For each envelope of this node. */
  readonly header: Uint8Array;
  /** For each level, the checksum of all names up to it. */
  readonly #marks: number[] = [];

  constructor(names: readonly string[]) {
    const encoder = new TextEncoder();
    for (const name of names) this.#marks.push(crc32(encoder.encode(`${name}\0`), this.#marks.at(-1)));
    this.header = encodeLevelMarks(this.#marks);
  }

  /**
   * The envelope, with the level that its sender can be counted on for. The levels in the log always count: a node with
   * other names for those has to get that entry, so that it ends and says why.
   */
  checked(envelope: PeerEnvelope, loggedLevel: number): PeerEnvelope {
    const { level, headers } = envelope;
    const shared = Math.min(level, this.#marks.length);
    if (shared <= loggedLevel || headers === undefined) return envelope;
    const marks = levelMarksIn(headers, Math.min(level, MAX_LEVEL_MARKS));
    const markOf = (one: number) => marks?.at(one - level - 1);
    // It has none for this level if it is far ahead.
    if (markOf(shared) === undefined) return envelope;
    let agreed = shared;
    while (agreed > loggedLevel && markOf(agreed) !== this.#marks[agreed - 1]) agreed--;
    return agreed === shared ? envelope : { ...envelope, level: agreed };
  }
}

/**
 * Names the events that others can cause again and again: a node that does not hear its leader asks for votes four
 * times a second. The log shows such an event once and then counts it.
 *
 * The kind by which equal events are counted; undefined for an event that the log always shows.
 */
export function repeatedKindOf(event: ReplicaEvent): string | undefined {
  switch (event.kind) {
    case "ignored":
      return `${event.type}: ${event.reason.replace(/\d+/g, "N")}`;
    case "voteRefused":
      return `${event.preVote ? "pre-vote" : "vote"} of ${event.to}: ${event.reason}`;
    case "entriesRejected":
      return `entries of ${event.from}: ${event.reason}`;
    case "snapshotRefused":
      return `snapshot of ${event.from}`;
    case "clockJump":
      return `clock jump ${event.direction}`;
    case "logUnreadable":
    case "snapshotUnreadable":
    case "snapshotFailed":
    case "transferFailed":
      return event.kind;
    default:
      return undefined;
  }
}
