/**
 * The links to all other nodes: the address of each, and the messages that wait for it.
 *
 * The newest configuration says where a node is. This node uses its own, or the address in the other node's last
 * message if that comes from a newer configuration than the newest one that is known here to be committed. Without the
 * second rule, a node that was away would send its answers to the old address of a leader that has moved, and could
 * never catch up. The same holds for a leader that became a member meanwhile. A node that no configuration here names
 * is found where it says.
 *
 * A node that says that it is where the committed configuration has it is found there, whatever comes later in the log.
 * A move that was never committed may be there, and only that node, as leader, may be able to remove it.
 *
 * Nor is a node sought where a move has it that is known here to be lost. One that listens on all interfaces cannot tell
 * that a host is wrong. It would name that host for ever, and never get the messages that remove the entry from its log.
 *
 * @module
 */
import { type Configuration, memberOf, type RaftView } from "../../raft/mod.ts";
import { PeerLink, type PeerLinkOptions } from "./peer_link.ts";
import type { ByteStream } from "../platform.ts";

/** Where a node takes messages from others. */
export interface PeerAddress {
  readonly host: string;
  readonly peerPort: number;
}

/** The address that a node gives for itself. */
export interface HeardAddress extends PeerAddress {
  /**
   * The index of the configuration that names this address; 0 if none does, or if the node does not listen there
   * itself.
   */
  readonly addressIndex: number;
}

export interface PeerLinksOptions
  extends Pick<PeerLinkOptions, "platform" | "lingerMs" | "stallMs" | "maxQueuedBytes"> {
  /** The address of a member, if it is known here. */
  readonly addressOf: (node: number) => PeerAddress | undefined;
  /** The newest configuration that is known here to be committed. All nodes have committed ones in the same order. */
  readonly committed: () => Configuration;
  /** This node's server. It is looked at only when another names an entry after the committed configuration. */
  readonly view: () => RaftView;
  /** Why the other end of a connection is not `node`; undefined if it is. Without `node`, any node of the cluster will do. */
  readonly problemOf: (stream: ByteStream, node?: number) => string | undefined;
  /** Called when messages to a node are lost: with the reason, and the greatest number that can be lost. */
  readonly onLoss: (node: number, address: PeerAddress, reason: string, messageCount: number) => void;
}

/** The limit for remembered addresses: a cluster has few members, and anyone may claim to be one. */
const MAX_HEARD = 32;
/** The limit for connections of one frame: anyone can ask for them, and each keeps a descriptor for up to `stallMs`. */
const ONE_SHOTS = { count: 16, perMs: 100 };

interface Linked {
  readonly address: PeerAddress;
  readonly link: PeerLink;
}

export class PeerLinks {
  readonly #options: PeerLinksOptions;
  readonly #links = new Map<number, Linked>();
  readonly #heardAt = new Map<number, HeardAddress>();
  #oneShots = { sinceMs: -Infinity, count: 0 };
  /** The greatest number of messages that can have been lost so far. */
  lostMessageCount = 0;

  constructor(options: PeerLinksOptions) {
    this.#options = options;
  }

  /** Notes the address that `node` gave in a message; port 0 means that it gave none. */
  heard(node: number, address: HeardAddress): void {
    this.#links.get(node)?.link.heard();
    if (address.peerPort === 0 || address.host === "") return;
    // The order matters only in a crowd. To change it with each message makes the map build itself anew again and again.
    if (this.#heardAt.size > MAX_HEARD / 2) this.#heardAt.delete(node);
    this.#heardAt.set(node, address);
    if (this.#heardAt.size <= MAX_HEARD) return;
    for (const oldest of this.#heardAt.keys()) {
      this.#forget(oldest);
      break;
    }
  }

  /** Sends a frame, or drops it. */
  send(node: number, frame: Uint8Array): void {
    const address = this.#addressOf(node);
    if (address !== undefined) this.#linkTo(node, address).send(frame);
  }

  /**
   * Sends a frame over a new connection. A node that has forgotten its promises may be a second one with the same id,
   * and the open connection leads to the first. In a flood of such frames the open one has to do.
   */
  sendAnew(node: number, frame: Uint8Array): void {
    const address = this.#addressOf(node);
    if (address === undefined) return;
    if (this.#takeOneShot()) this.#sendOnce(address, frame, node);
    else this.#linkTo(node, address).send(frame);
  }

  /** Sends one frame to any address, over a connection that closes right afterwards. */
  sendToStranger(address: PeerAddress, frame: Uint8Array): void {
    this.#sendOnce(address, frame);
  }

  #takeOneShot(): boolean {
    const nowMs = this.#options.platform.now();
    if (nowMs - this.#oneShots.sinceMs >= ONE_SHOTS.perMs) this.#oneShots = { sinceMs: nowMs, count: 0 };
    return ++this.#oneShots.count <= ONE_SHOTS.count;
  }

  #sendOnce(address: PeerAddress, frame: Uint8Array, node?: number): void {
    if (address.peerPort === 0 || address.host === "") return;
    const { platform, stallMs, maxQueuedBytes, problemOf } = this.#options;
    const link = new PeerLink({
      host: address.host,
      port: address.peerPort,
      platform,
      lingerMs: 0,
      stallMs,
      maxQueuedBytes,
      problemOf: (stream) => problemOf(stream, node),
      onLoss: () => {}, // it will speak again, and be told again
    });
    link.send(frame);
  }

  /** Closes the link of a stranger when its address is forgotten. A member keeps its link. */
  #forget(node: number): void {
    this.#heardAt.delete(node);
    if (this.#options.addressOf(node) !== undefined) return;
    this.#links.get(node)?.link.close();
    this.#links.delete(node);
  }

  #addressOf(node: number): PeerAddress | undefined {
    const heard = this.#heardAt.get(node);
    if (heard === undefined || heard.addressIndex === 0) return this.#options.addressOf(node) ?? heard;
    const committed = this.#options.committed();
    if (heard.addressIndex > committed.index && mayLack(this.#options.view(), heard.addressIndex)) {
      return heard;
    }
    const confirmed = heard.addressIndex === committed.index ? memberOf(committed, node) : undefined;
    return confirmed ?? this.#options.addressOf(node) ?? heard;
  }

  /** The messages that wait for each node that was ever sent one. */
  reports(): { node: number; isOpen: boolean; messageCount: number; bytes: number }[] {
    return [...this.#links].map(([node, { link }]) => ({ node, ...link.report() }));
  }

  close(): void {
    for (const { link } of this.#links.values()) link.close();
  }

  #linkTo(node: number, address: PeerAddress): PeerLink {
    const linked = this.#links.get(node);
    if (linked?.address.host === address.host && linked.address.peerPort === address.peerPort) {
      return linked.link;
    }
    linked?.link.close();
    const { platform, lingerMs, stallMs, maxQueuedBytes, problemOf, onLoss } = this.#options;
    const link = new PeerLink({
      host: address.host,
      port: address.peerPort,
      platform,
      lingerMs,
      stallMs,
      maxQueuedBytes,
      problemOf: (stream) => problemOf(stream, node),
      onLoss: (reason, messageCount) => {
        this.lostMessageCount += messageCount;
        onLoss(node, address, reason, messageCount);
      },
    });
    this.#links.set(node, { address, link });
    return link;
  }
}

/** Whether the entry at `index` may be a configuration that counts, though this server does not go by it. */
function mayLack({ role, log, commitIndex, currentTerm }: RaftView, index: number): boolean {
  const knowsAll = role === "leader" && log.termAt(commitIndex) === currentTerm;
  return index > commitIndex && !knowsAll;
}

/** What the log says of messages that may be lost. */
export function sentenceOfLoss(
  node: number,
  { host, peerPort }: PeerAddress,
  reason: string,
  messageCount: number,
): string {
  return `peer-link-${node} cannot send to node ${node} at ${host}:${peerPort}: ${reason} ` +
    `(${messageCount === 1 ? "a message" : `up to ${messageCount} messages`} may be lost)`;
}
