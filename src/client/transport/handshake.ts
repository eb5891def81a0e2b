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

/**
 * The name (`id`) and uid of the cluster that a client expects to reach. An empty field matches any cluster.
 * The client pins the first uid that it sees.
 */
export interface ExpectedCluster {
  readonly id: string;
  uid: string;
}

/**
 * A client's access token: a fixed string, undefined for none, or a function that returns the current token
 * once the socket has connected.
 */
export type TokenSource = string | (() => string | undefined) | undefined;

export class Handshake {
  readonly #cluster: ExpectedCluster;
  readonly #source: TokenSource;
  #token: string | undefined;
  #hasResponse = false;
  /** The cluster uid that was last sent to or received from this node. */
  #sharedUid = "";
  /**
   * Whether the node did not know its cluster's uid at the last handshake, so that the client must ask for it
   * again.
   */
  #isUidDue = false;

  constructor(cluster: ExpectedCluster, token: TokenSource) {
    this.#cluster = cluster;
    this.#source = token;
    if (typeof token === "string") this.#token = token;
  }

  /**
   * Called when the socket has connected. If the token comes from a provider function, it is only known now,
   * so this inserts a handshake with the token ahead of the requests that were queued while connecting.
   */
  onConnect(unsent: ByteWriter): void {
    if (typeof this.#source !== "function") return;
    this.#token = this.#source();
    const queued = unsent.take();
    this.appendTo(unsent);
    unsent.raw(queued);
  }

  /**
   * Whether the node has rejected a token that came from a provider function, and so will reject every
   * request on this connection. A new connection calls the provider again, and may get a valid token.
   */
  needsNewToken(response: ClientResponse): boolean {
    return typeof this.#source === "function" && !this.#hasResponse && response.type === "ErrorResponse" &&
      response.code === "unauthenticated";
  }

  /**
   * Whether the client has learned the cluster's uid on another connection, so that the handshake must be
   * sent again before the next request.
   */
  get isOutdated(): boolean {
    return this.#sharedUid !== this.#cluster.uid;
  }

  /**
   * Whether to repeat the handshake after this response, to learn the cluster uid that the node did not know
   * earlier. A node that has served a request knows the uid.
   */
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

  /**
   * Handles the response to the handshake, and pins the cluster's uid if the client has none yet. Rejections
   * are ignored here, because the node repeats them for every request.
   */
  handleResponse(response: ClientResponse): void {
    this.#hasResponse = true;
    if (response.type !== "HelloResponse" || this.#cluster.uid !== "") return;
    this.#sharedUid = this.#cluster.uid = response.clusterUid;
    this.#isUidDue = response.clusterUid === "";
  }
}
