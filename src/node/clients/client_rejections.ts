/**
 * The answers of the client port to requests that never reach the replica.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, ErrorResponse, PackraftError } from "../../../packraft/mod.ts";
import type { AccessRefusal } from "../../auth/mod.ts";
import { type Cluster, isSameCluster, nameOfCluster } from "../../replica/mod.ts";
import type { ByteStream } from "../platform.ts";
import { encryptionProblemOf, type Trust, wordsOfProof } from "../net/certificate_policy.ts";

/** The answer for a client that asks for another cluster, by a name that people chose or by a uid that it has seen. */
export function clusterRefusalOf(wanted: Cluster, own: Cluster): ClientResponse | undefined {
  const { clusterId } = own;
  if (isSameCluster({ clusterId, ...withoutEmpty(wanted) }, own)) return undefined;
  const message = `this node belongs to ${nameOfCluster(own)}, and ${nameOfCluster(wanted)} is asked for: ` +
    "correct the client's configuration, or start a program anew that has held on to what was here before";
  return refused("clusterMismatch", message);
}

/** The requests that are about a node itself, and not about its cluster. */
const ABOUT_THE_NODE: readonly ClientRequest["type"][] = [
  "ConsoleRequest",
  "HelloRequest",
  "PingRequest",
  "StatusRequest",
];
const UID_RETRY_MS = 50;

/** The answer for a client that means a certain cluster, while this node cannot tell whether that is its own. */
export function refusalWithoutUid({ type }: ClientRequest): ClientResponse | undefined {
  if (ABOUT_THE_NODE.includes(type)) return undefined;
  return {
    ...refused("noLeader", "this node does not know yet which cluster it belongs to"),
    retryAfterMs: UID_RETRY_MS,
  };
}

/** The answer to every request on a connection without TLS, if the cluster demands it. */
export function encryptionRefusalOf(stream: ByteStream, trust: Trust): ClientResponse | undefined {
  const problem = encryptionProblemOf(stream, trust);
  if (problem === undefined) return undefined;
  const message =
    `this node refuses the connection: ${problem}; give the client the certificate of its authority`;
  return refused("badRequest", message, "noTls");
}

function withoutEmpty({ clusterId, clusterUid }: Cluster): { clusterId?: string; clusterUid: string } {
  return clusterId === "" ? { clusterUid } : { clusterId, clusterUid };
}

/** A client that relies on its certificate would else look for a token that it never had. */
export function notAllowed({ code, message }: AccessRefusal, stream: ByteStream): ClientResponse {
  const proved = code === "unauthenticated" ? wordsOfProof(stream) : undefined;
  return refused(code, proved === undefined ? message : `${message}; as for the client, ${proved}`);
}

/** `count` is how many the connection has, if it is at its own limit. Else all connections together have too much. */
export function tooManySubscriptions(count: number | undefined): ClientResponse {
  return refused(
    "failedPrecondition",
    count === undefined
      ? "the subscriptions of all clients take as much memory as this node has for them (limits.memory_bytes); " +
        "ask another node"
      : `this connection has ${count} subscriptions (limits.subscriptions); end some, or open another connection`,
  );
}

/** About how long others need to make some room. */
const ROOM_RETRY_MS = 100;

export function noRoomFor(what: string): ClientResponse {
  const message = `${what} take as much memory as this node has for them ` +
    `(limits.memory_bytes); retry after ${ROOM_RETRY_MS} ms`;
  return { ...refused("busy", message), retryAfterMs: ROOM_RETRY_MS };
}

/** A connection-level error. It guarantees that no request still without a response was or will be executed. */
export function tooManyConnections(detail: string): ClientResponse {
  return { ...refused("busy", detail, "tooManyConnections"), retryAfterMs: ROOM_RETRY_MS };
}

/** Says what is wrong with the bytes. The error concerns the whole connection, so it names no transaction. */
export function badRequest(error: PackraftError): ClientResponse {
  const message = `${error.code}: ${error.message}`;
  return refused("badRequest", message);
}

export function frameTooLong(frameBytes: number, maxFrameBytes: number): ClientResponse {
  const message =
    `the request has ${frameBytes} B, and limits.frame_bytes of this node is ${maxFrameBytes}; ` +
    "send less at once, or raise that";
  return refused("badRequest", message, "frameTooLong");
}

function refused(code: ErrorResponse["code"], message: string, reason = ""): ErrorResponse {
  return { type: "ErrorResponse", code, outcome: "notDone", retryAfterMs: 0, message, reason };
}
