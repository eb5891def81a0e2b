/**
 * Sends the token and the expected cluster identity on a connection, so that no other cluster executes a
 * request.
 *
 * A cluster has no uid before its first election. The handshake is repeated if the client learns the uid
 * later.
 *
 * @module
 */
import {
  appendPacket,
  type ByteWriter,
  CLAIM_FEATURE,
  type ClientResponse,
  encodePacket,
  FEATURE_LEVELS,
  KEEP_ALIVE_FEATURE,
} from "../../../packraft/mod.ts";

/** The handshake's transaction id. Requests start at 1. */
export const HELLO_ID = "0";

/** An empty field matches any cluster. The client pins the first uid that it sees. */
export interface ExpectedCluster {
  readonly id: string;
  uid: string;
}

/** A function returns the current token once the connection is open. */
export type TokenSource = string | (() => string | undefined) | undefined;

export class Handshake {
  readonly #cluster: ExpectedCluster;
  readonly #source: TokenSource;
  #token: string | undefined;
  #hasResponse = false;
  /** The uid last sent to or received from this node. */
  #sharedUid = "";
  /** Whether the node did not know the uid of its cluster yet. */
  #isUidDue = false;

  constructor(cluster: ExpectedCluster, token: TokenSource) {
    this.#cluster = cluster;
    this.#source = token;
    if (typeof token === "string") this.#token = token;
  }

  /** Inserts a provider's token ahead of the requests that were queued while connecting. */
  onConnect(unsent: ByteWriter): void {
    if (typeof this.#source !== "function") return;
    this.#token = this.#source();
    const queued = unsent.take();
    this.appendTo(unsent);
    unsent.raw(queued);
  }

  /**
   * Whether the node rejected a provider's token, and so every request. A new connection may have a valid
   * one.
   */
  needsNewToken(response: ClientResponse): boolean {
    return typeof this.#source === "function" && !this.#hasResponse && response.type === "ErrorResponse" &&
      response.code === "unauthenticated";
  }

  /** Whether a uid learned on another connection must be sent before the next request. */
  get isOutdated(): boolean {
    return this.#sharedUid !== this.#cluster.uid;
  }

  /** Whether to request the uid again: a node that has served a request has one. */
  isDueAfter({ type }: ClientResponse): boolean {
    return this.#isUidDue && type !== "ErrorResponse" && type !== "RedirectResponse";
  }

  appendTo(unsent: ByteWriter): void {
    const { id, uid } = this.#cluster;
    this.#sharedUid = uid;
    this.#isUidDue = false;
    appendPacket(unsent, {
      family: "request",
      envelope: { transactionId: HELLO_ID },
      message: {
        type: "HelloRequest",
        clusterId: id,
        clusterUid: uid,
        levels: [...FEATURE_LEVELS, KEEP_ALIVE_FEATURE, CLAIM_FEATURE],
        ...(this.#token === undefined ? {} : { token: this.#token }),
      },
    });
  }

  /** Encodes the request that precedes the handshake on a forwarded connection. */
  encodeForward(node: number): Uint8Array {
    return encodePacket({
      family: "request",
      envelope: { transactionId: HELLO_ID },
      message: { type: "ForwardRequest", node, ...(this.#token === undefined ? {} : { token: this.#token }) },
    });
  }

  /** Rejections are ignored here, because the node repeats them for every request. */
  handleResponse(response: ClientResponse): void {
    this.#hasResponse = true;
    if (response.type !== "HelloResponse" || this.#cluster.uid !== "") return;
    this.#sharedUid = this.#cluster.uid = response.clusterUid;
    this.#isUidDue = response.clusterUid === "";
  }
}
