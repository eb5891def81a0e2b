/**
 * Error classes of the node layer.
 *
 * @module
 */
import { DraftyError, errorMessage } from "../../packraft/mod.ts";

export type NodeErrorCode = "nodeWithoutCluster" | "removed" | "connectionClosed" | "internal";

/** The node id is in neither the configuration nor the stored membership. */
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

/** The node was removed from the cluster by the log entry at `index`. */
export class RemovedError extends DraftyError {
  override readonly name = "RemovedError";
  override readonly code = "removed";
  override readonly fault = "operator";
  readonly node: number;
  readonly index: number;

  constructor(node: number, index: number, dataDirectory: string) {
    super(
      `node ${node} was removed from the cluster by entry ${index}; data directory ${dataDirectory} was left intact`,
    );
    this.node = node;
    this.index = index;
  }
}

/** An in-process connection was used after either side closed it. */
export class ConnectionClosedError extends DraftyError {
  override readonly name = "ConnectionClosedError";
  override readonly code = "connectionClosed";
  override readonly fault = "caller";
}

/** An unexpected error, which indicates a bug. */
export class InternalError extends DraftyError {
  override readonly name = "InternalError";
  override readonly code = "internal";
  override readonly fault = "program";

  constructor(cause: unknown) {
    super(`internal error, please report it: ${errorMessage(cause)}`, { cause });
  }
}
