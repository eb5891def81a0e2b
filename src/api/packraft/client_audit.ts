/**
 * Selects and describes the client port's requests for the audit log.
 *
 * @module
 */
import {
  ATOMIC_RESULT,
  ByteReader,
  type ClientRequest,
  type ClientResponse,
  type Codec,
  type ErrorResponse,
  isSingleKey,
  PackraftError,
  STORE_COMMANDS,
  STORE_QUERIES,
} from "../../../packraft/mod.ts";
import { type AccessPolicy, getRequiredRole } from "../../auth/mod.ts";
import { findConsoleCommand } from "../../observability/console/mod.ts";
import { type AuditLog, type AuditRecord, describePeerCertificate } from "../../net/mod.ts";
import type { ClientSession } from "./client_session.ts";

/** Receives the response to an audited request. */
export type AuditResponse = (response: ClientResponse | undefined) => void;

/** A connection, or a caller in this process. */
type Client = ClientSession | Pick<ClientSession, "identity" | "principal">;

export class ClientAudit {
  readonly #log: AuditLog;
  readonly #access: AccessPolicy;
  readonly #isKeyValueStore: boolean;

  constructor(log: AuditLog, access: AccessPolicy, isKeyValueStore: boolean) {
    this.#log = log;
    this.#access = access;
    this.#isKeyValueStore = isKeyValueStore;
  }

  onRejected(client: Client, request: ClientRequest, { code, reason }: ErrorResponse): void {
    if (code === "forbidden") {
      const action = this.#findOperation(request)?.name ?? request.type;
      this.#log.writeThrottled({ event: "authorization_failed", ...describeClient(client), action });
    } else if (reason === "noTls") {
      this.#log.writeThrottled({
        event: "authentication_failed",
        ...describeClient(client),
        reason: "TLS required",
      });
    } else if (code === "unauthenticated" && "stream" in client) {
      const certificate = client.credentials.token || client.forwardedFor
        ? undefined
        : describePeerCertificate(client.stream);
      this.#log.writeThrottled({
        event: "authentication_failed",
        ...describeClient(client),
        ...this.#access.explainFailure(client.credentials),
        ...certificate !== undefined && { reason: certificate },
      });
    }
  }

  /** Logs before the request runs, because the node may stop before it responds. */
  onAccepted(client: Client, request: ClientRequest): AuditResponse | undefined {
    if (getRequiredRole(request, this.#isKeyValueStore) === "admin") {
      const isPoll = request.type === "ConsoleRequest" && request.line.trim() === "";
      return isPoll ? undefined : this.#logAction(client, request, "write");
    }
    if (request.type !== "SubmitRequest" || !this.#isKeyValueStore || request.command[0] !== 0) {
      return undefined;
    }
    // These need only the write role, so an application may send them at any rate.
    const opcode = request.command[1];
    const { principal } = client;
    if (
      opcode === STORE_COMMANDS.dropDatabase.number || opcode === STORE_COMMANDS.setHistory.number ||
      (opcode === STORE_COMMANDS.revokeLease.number && principal?.isAdmin === true)
    ) return this.#logAction(client, request, "writeThrottled");
    if (opcode === STORE_COMMANDS.delete.number) return undefined; // has another result type
    const database = findRangeDelete(request.command);
    const onResponse = database === undefined ? undefined : this.#logAction(
      client,
      request,
      "writeThrottled",
      `deleteRange database=${JSON.stringify(database)}`,
    );
    // Lease ownership is checked when the command is applied.
    return principal === undefined ? onResponse : ((response) => {
      onResponse?.(response);
      if (response?.type !== "SubmitResponse") return;
      const reason = tryDecode(ATOMIC_RESULT, response.result, 0)?.rejection;
      if (reason !== "notLeaseOwner") return;
      this.#log.writeThrottled({
        event: "authorization_failed",
        ...describeClient(client),
        identity: principal.name,
        reason,
      });
    });
  }

  #logAction(
    client: Client,
    request: ClientRequest,
    method: "write" | "writeThrottled",
    action = this.#formatAction(request),
  ): AuditResponse {
    const record = { ...describeClient(client), action };
    this.#log[method]({ event: "admin_action", ...record });
    return (response) => {
      if (response?.type === "RedirectResponse") {
        this.#log[method]({ event: "admin_action_redirected", ...record });
      } else if (response?.type === "ErrorResponse") {
        this.#log[method]({ event: "admin_action_failed", ...record, reason: response.code });
      }
    };
  }

  #formatAction(request: ClientRequest): string {
    if (request.type === "ConsoleRequest") {
      // The line is free text and could contain a pasted secret.
      const [word = ""] = request.line.trim().split(/\s+/);
      return `${request.type} ${findConsoleCommand(word)?.name ?? "unknown"}`;
    }
    const operation = this.#findOperation(request);
    const fields = operation === undefined ? request : tryDecode(operation.schema, operation.bytes, 2);
    // Keys and values are always bytes, so printing only scalars omits them.
    const parameters = Object.entries(fields ?? {})
      .filter(([name, value]) => name !== "type" && typeof value !== "object" && value)
      .map(([name, value]) => `${name}=${JSON.stringify(value)}`);
    return [operation?.name ?? request.type, ...parameters].join(" ");
  }

  /** The store command or query in a request, if any. */
  #findOperation(request: ClientRequest) {
    const bytes = "command" in request ? request.command : "query" in request ? request.query : undefined;
    if (!this.#isKeyValueStore || bytes?.[0] !== 0) return undefined;
    const found = Object.entries<{ number: number; schema: Pick<Codec<object>, "read"> }>(
      "command" in request ? STORE_COMMANDS : STORE_QUERIES,
    ).find(([, { number }]) => number === bytes[1]);
    return found && { name: found[0], schema: found[1].schema, bytes };
  }
}

/** The database in which a command may delete a range, if any. */
function findRangeDelete(command: Uint8Array): string | undefined {
  const { deleteRange, atomic, transaction } = STORE_COMMANDS;
  if (command[1] === deleteRange.number) return tryDecode(deleteRange.schema, command, 2)?.database;
  // Spares a lone put the decoding. In both formats, these bytes follow the database: no checks, one write, its kind.
  const at = 3 + (command[2] ?? 0);
  if (command[at] === 0 && command[at + 1] === 1 && command[at + 2] === 0) return undefined;
  if (command[1] === atomic.number) {
    const fields = tryDecode(atomic.schema, command, 2);
    if (fields?.mutations.some(({ kind }) => kind === "deleteRange")) return fields.database;
  } else if (command[1] === transaction.number) {
    const fields = tryDecode(transaction.schema, command, 2);
    if (fields?.operations.some((step) => step.kind === "delete" && !isSingleKey(step))) {
      return fields.database;
    }
  }
}

function describeClient(client: Client): Omit<AuditRecord, "event"> {
  const isRemote = "stream" in client && client.stream.isInProcess !== true;
  const address = isRemote ? client.forwardedFor ?? client.stream.remoteHost : "in-process";
  return { port: "client", address, identity: client.identity?.name };
}

function tryDecode<T>(codec: Pick<Codec<T>, "read">, bytes: Uint8Array, offset: number): T | undefined {
  try {
    return codec.read(new ByteReader(bytes, offset));
  } catch (error) {
    if (error instanceof PackraftError) return undefined;
    throw error;
  }
}
