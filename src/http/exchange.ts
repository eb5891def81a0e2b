/**
 * The transport as seen by request handlers.
 *
 * @module
 */

/** Send-side flow control state of an HTTP/2 connection. */
export interface SendProgress {
  /** Body bytes sent on the streams that are still open. */
  readonly sentBytes: number;
  /** The client's remaining window, minus a reserve for small responses. May be negative. */
  readonly spareBytes: number;
  /** Called when either value may have changed. */
  onProgress: (() => void) | undefined;
}

/** A client connection. All requests on it share one handle. */
export interface ConnectionHandle {
  /** Closes the connection because the client is not reading responses, and logs the reason. */
  closeAsStalled(reason: string): void;
  /** True once responses can no longer be delivered. */
  readonly isClosed?: boolean;
  /** Undefined with HTTP/1.1. */
  readonly sendProgress?: SendProgress | undefined;
}

/** One request and its response. */
export interface Exchange {
  /** The IP address of the client. */
  readonly peerHost: string;
  readonly connection: ConnectionHandle;
  /** Resolves when a streamed response has been sent or aborted. Deno reports this only for streams. */
  whenSent(): Promise<void>;
  /** Call once the body has been read. Pipelined input is then held back until the response is ready. */
  onBodyRead?(): void;
}
