/**
 * Finds out why a node does not answer, as far as this machine can tell. Each reason needs another remedy.
 *
 * @module
 */
import { type ClientError, denoPlatform, type ServerAddress } from "../../client/mod.ts";

/** The result of a connection to a node that has not answered in time. */
export type Silence =
  /** The machine answers that nothing listens on the port. */
  | "refused"
  /** The name of the host is unknown here. */
  | "unresolvable"
  /** The machine itself does not answer. */
  | "silent"
  /** Something accepts connections, but sends no answer. */
  | "slow"
  /** The node answers, but the TLS handshake fails. */
  | "untrusted"
  | Rejection;

/** Why a running node rejects a status request, with a short label for tables. */
export const REJECTION_LABELS = {
  unauthenticated: "token rejected",
  tooManyConnections: "connection limit",
  noTls: "TLS required",
} as const;

export type Rejection = keyof typeof REJECTION_LABELS;

export function isRejection(cause: string | undefined): cause is Rejection {
  return cause !== undefined && Object.hasOwn(REJECTION_LABELS, cause);
}

/** Undefined unless the error proves that the node is running. */
export function findRejection({ code, reason }: ClientError): Rejection | undefined {
  return [code, reason].find(isRejection);
}

/** Texts that follow the address. */
export const SILENCES: Readonly<Record<Silence, string>> = {
  refused: "nothing listens there",
  unresolvable: "that name is not known here",
  silent: "not even the machine answers: it is down, or cut off from here",
  untrusted:
    "it runs, but TLS fails: its certificate has ended, is not from the authority in tls.ca, or it has none",
  unauthenticated: "it is running, but rejects the token: check the token and the node's token file",
  tooManyConnections:
    "it is running, but has too many connections: see limits.client_connections and limits.connections_per_address",
  noTls: "it is running, but requires TLS",
  slow: "it takes connections and says nothing: it is paused, or very busy",
};

/** What to do if no node answers. */
export function remedyOf(silences: readonly Silence[]): string {
  if (silences.includes("unauthenticated")) return "use a token of this cluster";
  if (silences.includes("tooManyConnections")) return "close some clients, or raise the connection limit";
  return silences.includes("untrusted") || silences.includes("noTls")
    ? "check tls.ca, and the certificates of the nodes"
    : "start the nodes, or check the addresses";
}

/** Longer than a packet needs to go around the world. */
const LIMIT_MS = 400;

export async function silenceAt(address: ServerAddress, platform = denoPlatform()): Promise<Silence> {
  const limit = new AbortController();
  const cancelLimit = platform.after(LIMIT_MS, () => limit.abort());
  try {
    (await platform.connect(address, limit.signal)).close();
    return "slow";
  } catch (error) {
    if (/refused/i.test(String(error))) return "refused";
    if (/certificate|TLS/.test(String(error))) return "untrusted";
    return /lookup|resolve/i.test(String(error)) ? "unresolvable" : "silent";
  } finally {
    cancelLimit();
  }
}
