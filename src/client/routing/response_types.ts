/**
 * Says which response answers which request.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, ClientResponseOf, ReadMode } from "../../../packraft/mod.ts";
import type { Outcome } from "../transport/connection.ts";
import type { Attempt } from "./retry_policy.ts";
import { ProtocolError } from "../errors.ts";

/** The response that answers each request. */
const ANSWERS: Readonly<Record<ClientRequest["type"], ClientResponse["type"]>> = {
  HelloRequest: "HelloResponse",
  PingRequest: "PingResponse",
  StatusRequest: "StatusResponse",
  GetRequest: "GetResponse",
  DataRequest: "DataResponse",
  PutRequest: "PutResponse",
  PutManyRequest: "PutManyResponse",
  DeleteRequest: "DeleteResponse",
  SubmitRequest: "SubmitResponse",
  QueryRequest: "QueryResponse",
  SubscribeRequest: "SubscribeResponse",
  UnsubscribeRequest: "UnsubscribeResponse",
  SnapshotRequest: "SnapshotResponse",
  MembersRequest: "MembersResponse",
  ChangeMembersRequest: "MembersResponse",
  TransferRequest: "TransferResponse",
  ConsoleRequest: "ConsoleResponse",
};

/** Requests that every node answers without the leader. */
const ANY_NODE: ReadonlySet<ClientRequest["type"]> = new Set([
  "HelloRequest",
  "PingRequest",
  "StatusRequest",
  "SnapshotRequest",
  "ConsoleRequest",
  "SubscribeRequest",
  "UnsubscribeRequest",
]);

/** Whether only the leader can answer. */
export function needsLeader(request: ClientRequest): boolean {
  const mode = readModeOf(request);
  return mode === undefined ? !ANY_NODE.has(request.type) : mode === "leader";
}

/** How current a read has to be. Undefined for requests that do not read the state. */
export function readModeOf(request: ClientRequest): ReadMode | undefined {
  switch (request.type) {
    case "GetRequest":
    case "DataRequest":
    case "QueryRequest":
      return request.mode;
    default:
      return undefined;
  }
}

/** Whether a request changes something. */
export function isWrite(request: ClientRequest): boolean {
  return request.type === "PutRequest" || request.type === "PutManyRequest" ||
    request.type === "DeleteRequest" ||
    request.type === "SubmitRequest" || request.type === "ChangeMembersRequest" ||
    request.type === "TransferRequest";
}

/** Whether an outcome answers the request. The others only say where or when to ask again. */
export function isFinal(
  request: ClientRequest,
  outcome: Outcome,
): outcome is Extract<Outcome, { kind: "answered" }> {
  return outcome.kind === "answered" && outcome.responses.at(-1)?.type === ANSWERS[request.type];
}

/** Turns an outcome into an attempt for the next decision. An answer to another request counts as no answer. */
export function attemptOf(request: ClientRequest, outcome: Outcome): Attempt {
  if (outcome.kind !== "answered") return outcome;
  const response = outcome.responses.at(-1);
  const isFitting = response !== undefined &&
    [ANSWERS[request.type], "RedirectResponse", "ErrorResponse"].includes(response.type);
  return isFitting
    ? { kind: "answered", response }
    : { kind: "unanswered", reason: `it answered with ${response?.type}` };
}

/** The response, known by its name. */
export function expected<Name extends ClientResponse["type"]>(
  response: ClientResponse | undefined,
  name: Name,
): ClientResponseOf<Name> {
  if (response?.type !== name) {
    throw new ProtocolError(`the node answered with ${response?.type}, not ${name}`);
  }
  return response as ClientResponseOf<Name>;
}
