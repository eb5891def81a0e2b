/**
 * The errors with which a node refuses to start or to go on, besides those of the layers below.
 *
 * @module
 */
import { DraftyError } from "../../packraft/mod.ts";

export type NodeErrorCode = "nodeWithoutCluster" | "removed" | "connectionClosed" | "internal";

/** Nothing says to which cluster a node belongs. */
export class UnknownNodeError extends DraftyError {
  override readonly name = "UnknownNodeError";
  override readonly code = "nodeWithoutCluster";
  override readonly fault = "operator";
  readonly node: number;

  constructor(node: number, message: string) {
    super(message);
    this.node = node;
  }
}

/** The members have removed the node from the cluster, with the entry at `index`. */
export class RemovedError extends DraftyError {
  override readonly name = "RemovedError";
  override readonly code = "removed";
  override readonly fault = "operator";
  readonly node: number;
  readonly index: number;

  constructor(node: number, index: number, dataDirectory: string) {
    super(
      `node ${node} was removed from the cluster by entry ${index}; its data directory ${dataDirectory} is left as it is`,
    );
    this.node = node;
    this.index = index;
  }
}

/** Somebody wrote to a connection inside the process after one of its ends had closed it. */
export class ConnectionClosedError extends DraftyError {
  override readonly name = "ConnectionClosedError";
  override readonly code = "connectionClosed";
  override readonly fault = "caller";
}

/** Something happened that must never happen: a bug. */
export class InternalError extends DraftyError {
  override readonly name = "InternalError";
  override readonly code = "internal";
  override readonly fault = "program";

  constructor(cause: unknown) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super(`internal error, please report it: ${reason}`, { cause });
  }
}
