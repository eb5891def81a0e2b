/**
 * Tells the node at one connection which cluster the client means, so that no request goes to another.
 *
 * A cluster has no uid before its first leader. So the client may learn it later, from this node or from another, and
 * then greets again.
 *
 * @module
 */
import { appendPacket, type ByteWriter, type ClientResponse, FEATURE_LEVELS } from "../../../packraft/mod.ts";

/** The transaction id of the greeting. Requests count from 1. */
export const HELLO_ID = "0";

/** The cluster that a client wants; an empty part accepts any. The client keeps the uid that it sees first. */
export interface MeantCluster {
  readonly id: string;
  uid: string;
}

export class Greeting {
  readonly #cluster: MeantCluster;
  readonly #token: string | undefined;
  /** The uid that the node was told, or has told. */
  #sharedUid = "";
  /** Whether the node did not know the uid of its cluster yet. */
  #isUidDue = false;

  constructor(cluster: MeantCluster, token: string | undefined) {
    this.#cluster = cluster;
    this.#token = token;
  }

  /** Whether the client has learnt a uid elsewhere. This node has to hear it before the next request. */
  get isOutdated(): boolean {
    return this.#sharedUid !== this.#cluster.uid;
  }

  /** Whether to ask for the uid now: a node that has served a request has one. */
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

  /** A refusal needs nothing here: it comes once more, as the answer to each request. */
  handleAnswer(response: ClientResponse): void {
    if (response.type !== "HelloResponse" || this.#cluster.uid !== "") return;
    this.#sharedUid = this.#cluster.uid = response.clusterUid;
    this.#isUidDue = response.clusterUid === "";
  }
}
