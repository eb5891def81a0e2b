/**
 * Classifies requests and matches them to response types.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, ClientResponseOf, ReadMode } from "../../../packraft/mod.ts";
import type { Outcome } from "../transport/connection.ts";
import type { Attempt } from "./retry_policy.ts";
import { ProtocolError } from "../../calls/mod.ts";

const RESPONSE_TYPES: Readonly<Record<ClientRequest["type"], ClientResponse["type"]>> = {
  HelloRequest: "HelloResponse",
  ForwardRequest: "PingResponse",
  PingRequest: "PingResponse",
  StatusRequest: "StatusResponse",
  GetRequest: "GetResponse",
  PutRequest: "PutResponse",
  PutManyRequest: "PutManyResponse",
  DeleteRequest: "DeleteResponse",
  SubmitRequest: "SubmitResponse",
  QueryRequest: "QueryResponse",
  SubscribeRequest: "SubscribeResponse",
  UnsubscribeRequest: "UnsubscribeResponse",
  BackupRequest: "QueryResponse",
  SnapshotRequest: "SnapshotResponse",
  MembersRequest: "MembersResponse",
  ChangeMembersRequest: "MembersResponse",
  TransferRequest: "TransferResponse",
  ConsentRequest: "ConsentResponse",
  ConsoleRequest: "ConsoleResponse",
};

/**
 * The kind of each request type, which decides where it is sent. Any node serves a "local" request by itself.
 * A write goes to the leader, and so does a read, unless its `mode` says otherwise.
 */
const REQUEST_KINDS: Readonly<Record<ClientRequest["type"], "local" | "read" | "write">> = {
  HelloRequest: "local",
  ForwardRequest: "local",
  PingRequest: "local",
  StatusRequest: "local",
  SnapshotRequest: "local",
  ConsentRequest: "local",
  ConsoleRequest: "local",
  SubscribeRequest: "local",
  UnsubscribeRequest: "local",
  GetRequest: "read",
  QueryRequest: "read",
  BackupRequest: "read",
  MembersRequest: "read",
  PutRequest: "write",
  PutManyRequest: "write",
  DeleteRequest: "write",
  SubmitRequest: "write",
  ChangeMembersRequest: "write",
  TransferRequest: "write",
};

export function needsLeader(request: ClientRequest): boolean {
  const mode = getReadMode(request);
  return mode === undefined ? REQUEST_KINDS[request.type] !== "local" : mode === "leader";
}

/** Returns undefined if the request does not read the state machine. */
export function getReadMode(request: ClientRequest): ReadMode | undefined {
  return "mode" in request ? request.mode : undefined;
}

export function isWrite(request: ClientRequest): boolean {
  return REQUEST_KINDS[request.type] === "write";
}

/** Whether the outcome is a successful response, rather than a redirect or an error. */
export function isFinal(
  request: ClientRequest,
  outcome: Outcome,
): outcome is Extract<Outcome, { kind: "responded" }> {
  return outcome.kind === "responded" && isSuccess(request, outcome.responses.at(-1));
}

function isSuccess({ type }: ClientRequest, response: ClientResponse | undefined): boolean {
  if (response?.type === "ClaimResponse") return type === "SubmitRequest";
  return response?.type === RESPONSE_TYPES[type];
}

/** Converts an outcome for the retry policy. A response of the wrong type counts as no response. */
export function toAttempt(request: ClientRequest, outcome: Outcome): Attempt {
  if (outcome.kind !== "responded") return outcome;
  const response = outcome.responses.at(-1);
  const isExpected = response !== undefined &&
    (isSuccess(request, response) || response.type === "RedirectResponse" ||
      response.type === "ErrorResponse");
  return isExpected
    ? { kind: "responded", response }
    : { kind: "noResponse", reason: `unexpected ${response?.type}` };
}

/** Narrows the response type, or throws a `ProtocolError`. */
export function expectResponse<Name extends ClientResponse["type"]>(
  response: ClientResponse | undefined,
  name: Name,
): ClientResponseOf<Name> {
  if (response?.type !== name) {
    throw new ProtocolError(`expected ${name} from the node, got ${response?.type}`);
  }
  return response as ClientResponseOf<Name>;
}
