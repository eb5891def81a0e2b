/**
 * Sends the token and the expected cluster identity on a connection, so that no other cluster executes a
 * request.
 *
 * A cluster has no uid before its first election. The handshake is repeated if the client learns the uid
 * later.
 *
 * @module
 */
import { appendPacket, type ByteWriter, type ClientResponse, FEATURE_LEVELS } from "../../../packraft/mod.ts";

/** The handshake's transaction id. Requests start at 1. */
export const HELLO_ID = "0";

/** An empty field matches any cluster. The client pins the first uid that it sees. */
export interface ExpectedCluster {
  readonly id: string;
  uid: string;
}

export class Handshake {
  readonly #cluster: ExpectedCluster;
  readonly #token: string | undefined;
  /** The uid last sent to or received from this node. */
  #sharedUid = "";
  /** Whether the node did not know the uid of its cluster yet. */
  #isUidDue = false;

  constructor(cluster: ExpectedCluster, token: string | undefined) {
    this.#cluster = cluster;
    this.#token = token;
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
        levels: FEATURE_LEVELS,
        ...(this.#token === undefined ? {} : { token: this.#token }),
      },
    });
  }

  /** Rejections are ignored here, because the node repeats them for every request. */
  handleResponse(response: ClientResponse): void {
    if (response.type !== "HelloResponse" || this.#cluster.uid !== "") return;
    this.#sharedUid = this.#cluster.uid = response.clusterUid;
    this.#isUidDue = response.clusterUid === "";
  }
}
