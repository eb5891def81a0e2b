/**
 * Wraps each outgoing peer message in its envelope, which tells the receiver who sent it: the cluster, the
 * incarnation and the address to reply to.
 *
 * @module
 */
import {
  appendPacket,
  ByteWriter,
  concatHeaders,
  encodeMachineName,
  encodeQuota,
  encodeRevokedCount,
  type Entry,
  KEY_VALUE_NAME,
  type PeerEnvelope,
  type PeerMessage,
  type ProposalMessage,
} from "../../../packraft/mod.ts";
import { isReachableAt, isWildcardAddress } from "../../config/addresses/mod.ts";
import type { MemberAddress } from "../../raft/mod.ts";
import type { EventLoop, Replica } from "../../replica/mod.ts";
import type { TokenComparison } from "./token_comparison.ts";

export interface NodeAddresses {
  /** The host may be a wildcard address. */
  readonly listenAddress: MemberAddress;
  /** Defaults to the listen address. */
  readonly advertisedAddress?: MemberAddress;
}

interface PeerFrameEncoderOptions {
  readonly clusterId: string;
  readonly node: number;
  readonly addresses: NodeAddresses;
  /** This node's configured storage quota. Undefined for a custom state machine. */
  readonly quotaBytes: number | undefined;
  readonly replica: Pick<Replica<unknown>, "clusterUid" | "incarnation" | "store" | "claimedAddress">;
  readonly loop: Pick<EventLoop, "wallMs">;
  readonly tokens: TokenComparison;
  readonly tracer: { encodeHeaders(entries: readonly Entry[]): Uint8Array | undefined } | undefined;
}

export class PeerFrameEncoder {
  readonly #options: PeerFrameEncoderOptions;
  readonly #advertiser: AddressAdvertiser;
  readonly #frame = new ByteWriter();
  /** Headers for every envelope: the name of a custom state machine. */
  readonly #ownHeaders: Uint8Array | undefined;
  /**
   * The envelope headers for an AppendEntries response: `#ownHeaders` plus this node's storage quota, which
   * only the leader needs.
   */
  readonly #appendResponseHeaders: Uint8Array | undefined;

  constructor(options: PeerFrameEncoderOptions) {
    const { addresses, quotaBytes, replica } = options;
    const { machineName } = replica.store;
    this.#options = options;
    this.#advertiser = new AddressAdvertiser(addresses, (isReachable) => replica.claimedAddress(isReachable));
    this.#ownHeaders = machineName === KEY_VALUE_NAME ? undefined : encodeMachineName(machineName);
    const quota = quotaBytes === undefined ? undefined : encodeQuota(quotaBytes);
    this.#appendResponseHeaders = concatHeaders(this.#ownHeaders, quota);
  }

  /** Encodes a message to node `to`, with its envelope. The returned frame is valid until the next call. */
  encode(to: number, message: PeerMessage | ProposalMessage, luid = ""): Uint8Array {
    const { clusterId, node, replica, loop, tokens, tracer } = this.#options;
    const { host, peerPort, addressIndex } = this.#advertiser.current;
    const headers = message.type === "AppendEntriesResponse" ? this.#appendResponseHeaders : this.#ownHeaders;
    const extra = message.type === "AppendEntriesRequest"
      ? tracer?.encodeHeaders(message.entries)
      : message.type === "ProposeRequest"
      ? encodeRevokedCount(tokens.revokedCount)
      : undefined;
    // Avoid object spread here: it took a third of a follower's CPU time per heartbeat.
    const envelope = {
      clusterId,
      clusterUid: replica.clusterUid,
      from: node,
      to,
      incarnation: replica.incarnation,
      wallMs: loop.wallMs,
      level: replica.store.levels.length,
      luid,
      host,
      peerPort,
      addressIndex,
      headers: concatHeaders(concatHeaders(headers, tokens.header), extra),
    };
    this.#frame.reset();
    appendPacket(this.#frame, { family: "peer", envelope, message });
    return this.#frame.view();
  }
}

type EnvelopeAddress = Pick<PeerEnvelope, "host" | "peerPort" | "addressIndex">;

/** Searches the configurations in the log for an address of this node that satisfies the predicate. */
type ClaimAddress = (
  isReachable: (address: MemberAddress) => boolean,
) => { readonly address: MemberAddress; readonly index: number } | undefined;

/** The address that a node advertises in every message, so that peers can reach it after it moves. */
class AddressAdvertiser {
  readonly #advertisedAddress: MemberAddress;
  readonly #isReachable: (address: MemberAddress) => boolean;
  readonly #claim: ClaimAddress;

  constructor({ listenAddress, advertisedAddress = listenAddress }: NodeAddresses, claim: ClaimAddress) {
    // A node that listens on a wildcard address (0.0.0.0) is reachable under any host name or IP address. Any
    // other node is reachable only at its advertised address.
    const reachableAddress = isWildcardAddress(listenAddress.host) ? listenAddress : advertisedAddress;
    this.#advertisedAddress = advertisedAddress;
    this.#isReachable = (address) => isReachableAt(address, reachableAddress);
    this.#claim = claim;
  }

  /** The address from a logged configuration if one matches, otherwise the locally configured one. */
  get current(): EnvelopeAddress {
    const claimed = this.#claim(this.#isReachable);
    const { host, peerPort } = claimed?.address ?? this.#advertisedAddress;
    return { host: isWildcardAddress(host) ? "" : host, peerPort, addressIndex: claimed?.index ?? 0 };
  }
}
