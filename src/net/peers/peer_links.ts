/**
 * Manages the links to all peers and chooses the address for each.
 *
 * By default, the address comes from this node's latest configuration. The address that a peer advertises in
 * its messages overrides it in three cases:
 *
 * 1. It comes from a configuration newer than the last one known here to be committed. Otherwise a lagging
 *    node could never reply to a leader that has since moved or joined, and would never catch up.
 * 2. It comes from the committed configuration. The local log may hold an uncommitted address change that
 *    only that peer, as leader, can truncate.
 * 3. No local configuration contains the peer.
 *
 * The first case excludes an address change that is known to have been discarded. A peer listening on a
 * wildcard address cannot tell that its host is wrong, so it would advertise it forever and never receive the
 * messages that truncate the entry.
 *
 * @module
 */
import { formatHost } from "../../config/addresses/mod.ts";
import { type Configuration, findMember, type RaftView } from "../../raft/mod.ts";
import { PeerLink, type PeerLinkOptions } from "./peer_link.ts";
import type { ByteStream, ThrottledLog } from "../../runtime/mod.ts";

export interface PeerAddress {
  readonly host: string;
  readonly peerPort: number;
}

/** The address that a peer advertises in its messages. */
export interface AdvertisedAddress extends PeerAddress {
  /**
   * The log index of the configuration that contains this address; 0 if there is none, or the peer does not
   * listen at that configuration's address.
   */
  readonly addressIndex: number;
}

export interface PeerLinksOptions
  extends Pick<PeerLinkOptions, "platform" | "lingerMs" | "stallMs" | "maxQueuedBytes"> {
  /** A member's address according to the local log. */
  readonly addressOf: (node: number) => PeerAddress | undefined;
  /** The latest configuration known to be committed. Committed indexes are comparable across nodes. */
  readonly committed: () => Configuration;
  /** Local Raft state. Consulted only when a peer advertises an index beyond the committed configuration. */
  readonly view: () => RaftView;
  /**
   * Returns an error message unless the remote side is `node` or, if that is omitted, any node of the
   * cluster.
   */
  readonly verifyPeer: (stream: ByteStream, node?: number) => string | undefined;
  readonly warnings: Pick<ThrottledLog, "warn">;
  /**
   * In one-shot mode, called when a connection has written its Raft messages and closed. `address` is
   * HOST:PORT.
   */
  readonly onOneShot?: (node: number, address: string, messageCount: number) => void;
}

/** The socket errors that a stopped process causes. */
const PEER_CLOSED: ReadonlySet<unknown> = new Set(["ECONNREFUSED", "ECONNRESET", "EPIPE"]);

/** Bounds the address cache, since senders can claim any node id. */
const MAX_CACHED_ADDRESSES = 32;
/**
 * Rate limit for one-shot connections: any sender can trigger one, and each holds a descriptor until its
 * connect timeout.
 */
const ONE_SHOT_RATE_LIMIT = { count: 16, perMs: 100 };

interface LinkEntry {
  readonly address: PeerAddress;
  readonly link: PeerLink;
  /** Forwarded writes have their own connection, so that no Raft message waits behind one. */
  proposalLink?: PeerLink;
}

export class PeerLinks {
  readonly #options: PeerLinksOptions;
  readonly #links = new Map<number, LinkEntry>();
  readonly #advertised = new Map<number, AdvertisedAddress>();
  #oneShots = { sinceMs: -Infinity, count: 0 };
  /** Upper bound on the messages lost since startup. */
  lostMessageCount = 0;

  constructor(options: PeerLinksOptions) {
    this.#options = options;
  }

  /** Records contact from `node` and the address it advertised. Port 0 means none. */
  recordContact(node: number, address: AdvertisedAddress): void {
    const entry = this.#links.get(node);
    entry?.link.recordContact();
    entry?.proposalLink?.recordContact();
    if (address.peerPort === 0 || address.host === "") return;
    // Deleting before `set` moves the node to the end of the map's LRU order. Do that only once the cache is
    // half full, because reinserting on every message makes the map rehash constantly.
    if (this.#advertised.size > MAX_CACHED_ADDRESSES / 2) this.#advertised.delete(node);
    this.#advertised.set(node, address);
    if (this.#advertised.size <= MAX_CACHED_ADDRESSES) return;
    for (const oldest of this.#advertised.keys()) {
      this.#evict(oldest);
      break;
    }
  }

  /** Sends a frame on a best-effort basis. */
  send(node: number, frame: Uint8Array): void {
    const address = this.#resolveAddress(node);
    if (address !== undefined) this.#getOrCreate(node, address).link.send(frame);
  }

  /** Sends a forwarded write or its outcome. See `PeerLink.send`. */
  sendProposal(node: number, frame: Uint8Array, onUnsent?: () => void): void {
    const address = this.#resolveAddress(node);
    if (address === undefined) return onUnsent?.();
    const entry = this.#getOrCreate(node, address);
    (entry.proposalLink ??= this.#createLink(node, address)).send(frame, onUnsent);
  }

  /**
   * Sends a frame on a new connection. A rejoining node may be a duplicate of another with the same id, and
   * the existing connection leads to the original. Falls back to the existing link when rate-limited.
   */
  sendOnNewConnection(node: number, frame: Uint8Array): void {
    const address = this.#resolveAddress(node);
    if (address === undefined) return;
    if (this.#tryAcquireOneShot()) this.#sendOnce(address, frame, node);
    else this.#getOrCreate(node, address).link.send(frame);
  }

  /** Sends one frame to an arbitrary address on a one-shot connection. */
  sendToForeignNode(address: PeerAddress, frame: Uint8Array): void {
    this.#sendOnce(address, frame);
  }

  #tryAcquireOneShot(): boolean {
    const nowMs = this.#options.platform.now();
    if (nowMs - this.#oneShots.sinceMs >= ONE_SHOT_RATE_LIMIT.perMs) {
      this.#oneShots = { sinceMs: nowMs, count: 0 };
    }
    return ++this.#oneShots.count <= ONE_SHOT_RATE_LIMIT.count;
  }

  #sendOnce(address: PeerAddress, frame: Uint8Array, node?: number): void {
    if (address.peerPort === 0 || address.host === "") return;
    const { platform, stallMs, maxQueuedBytes, verifyPeer } = this.#options;
    const link = new PeerLink({
      host: address.host,
      port: address.peerPort,
      platform,
      lingerMs: 0,
      stallMs,
      maxQueuedBytes,
      verifyPeer: (stream) => verifyPeer(stream, node),
      onLoss: () => {}, // a lost reply is harmless: the peer's next message triggers another
    });
    link.send(frame);
  }

  /** Evicts a cached address, and closes the link unless the node is a member. */
  #evict(node: number): void {
    this.#advertised.delete(node);
    if (this.#options.addressOf(node) !== undefined) return;
    closeLinks(this.#links.get(node));
    this.#links.delete(node);
  }

  #resolveAddress(node: number): PeerAddress | undefined {
    const advertised = this.#advertised.get(node);
    if (advertised === undefined || advertised.addressIndex === 0) {
      return this.#options.addressOf(node) ?? advertised;
    }
    const committed = this.#options.committed();
    if (
      advertised.addressIndex > committed.index &&
      mayBeUnseenConfiguration(this.#options.view(), advertised.addressIndex)
    ) {
      return advertised;
    }
    const confirmed = advertised.addressIndex === committed.index ? findMember(committed, node) : undefined;
    return confirmed ?? this.#options.addressOf(node) ?? advertised;
  }

  /** The connection state and queue size of each link. */
  reports(): { node: number; isOpen: boolean; messageCount: number; bytes: number }[] {
    return [...this.#links].map(([node, { link }]) => ({ node, ...link.report() }));
  }

  close(): void {
    for (const entry of this.#links.values()) closeLinks(entry);
  }

  #getOrCreate(node: number, address: PeerAddress): LinkEntry {
    const known = this.#links.get(node);
    if (known?.address.host === address.host && known.address.peerPort === address.peerPort) return known;
    closeLinks(known);
    const onOneShot = (messageCount: number) =>
      this.#options.onOneShot?.(node, `${formatHost(address.host)}:${address.peerPort}`, messageCount);
    const entry = { address, link: this.#createLink(node, address, onOneShot) };
    this.#links.set(node, entry);
    return entry;
  }

  #createLink(node: number, address: PeerAddress, onOneShot?: PeerLinkOptions["onOneShot"]): PeerLink {
    const { platform, lingerMs, stallMs, maxQueuedBytes, verifyPeer } = this.#options;
    return new PeerLink({
      host: address.host,
      port: address.peerPort,
      platform,
      lingerMs,
      stallMs,
      maxQueuedBytes,
      verifyPeer: (stream) => verifyPeer(stream, node),
      onOneShot,
      onLoss: (reason, messageCount, code) => {
        this.lostMessageCount += messageCount;
        this.#warnOfLoss(node, formatMessageLoss(node, address, reason, messageCount), code);
      },
    });
  }

  /**
   * Logs a throttled warning about lost messages to a peer.
   *
   * @param code the code of the socket error, if there was one
   */
  #warnOfLoss(peer: number, text: string, code: string | undefined): void {
    const { warnings, view } = this.#options;
    // Before the first term, a refused connection is expected and only logged as info: the nodes of a new
    // cluster start one after another.
    if (code === "ECONNREFUSED" && view().currentTerm === 0) {
      warnings.warn(`awaiting ${peer}`, text, { level: "info", fields: { event: "peer_not_started", peer } });
      return;
    }
    const fields = { warning: "link", peer, peer_closed: PEER_CLOSED.has(code) };
    warnings.warn(`link ${peer}`, text, { level: "warn", fields });
  }
}

function closeLinks(entry: LinkEntry | undefined): void {
  entry?.link.close();
  entry?.proposalLink?.close();
}

/** Whether `index` could hold a valid configuration that this node has not adopted yet. */
function mayBeUnseenConfiguration({ role, log, commitIndex, currentTerm }: RaftView, index: number): boolean {
  const isUpToDateLeader = role === "leader" && log.termAt(commitIndex) === currentTerm;
  return index > commitIndex && !isUpToDateLeader;
}

function formatMessageLoss(
  node: number,
  { host, peerPort }: PeerAddress,
  reason: string,
  messageCount: number,
): string {
  return `peer-link-${node} cannot send to node ${node} at ${formatHost(host)}:${peerPort}: ${reason} ` +
    `(${messageCount === 1 ? "a message" : `up to ${messageCount} messages`} may be lost)`;
}
