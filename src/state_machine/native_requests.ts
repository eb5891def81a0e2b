/**
 * Native requests are packraft messages specific to one state machine, unlike the generic SubmitRequest and
 * QueryRequest. They avoid a nested encoding, so a put is decoded, logged and acknowledged without
 * intermediate copies.
 *
 * @module
 */
import type { ByteWriter, ClientRequestOf, ClientResponse, ClientResponseOf } from "../../packraft/mod.ts";

export type NativeWrite = ClientRequestOf<"PutRequest" | "PutManyRequest" | "DeleteRequest">;
export type Read = NativeRead | ClientRequestOf<"QueryRequest" | "BackupRequest">;
export type NativeRead = ClientRequestOf<"GetRequest">;

/** The applied index at which a read was served, and its staleness bound. */
export type ReadFreshness = Pick<ClientResponseOf<"GetResponse">, "appliedIndex" | "isAgeKnown" | "ageMs">;

/**
 * Returns the jobs that the command at `index` has claimed, so that its response can carry them. They are
 * valid until the next write. Returns none if the client must read them separately.
 */
export type ClaimReader = (index: number) => Uint8Array[];

export interface NativeRequests {
  /**
   * A command's cost in a batch, measured in puts; at least 1. `requiredLevel` has already accepted the
   * command.
   */
  weightOf(command: Uint8Array): number;
  /** Encodes a request as a command. `position` selects one write of a multi-put request. */
  writeCommand(writer: ByteWriter, request: NativeWrite, position: number): void;
  /**
   * Returns a reader of the jobs that the command claims, or undefined if it cannot claim any. The reader
   * does not retain `command`.
   */
  createClaimReader(command: Uint8Array): ClaimReader | undefined;
  /** Builds the response for a command that was applied at `index`. */
  createWriteResponse(
    type: "PutRequest" | "DeleteRequest",
    index: number,
    result: Uint8Array,
  ): ClientResponse;
  /** The error response for a command whose result reports that it exceeded the storage quota. */
  checkQuotaResult(result: Uint8Array): ClientResponse | undefined;
  /** Whether a command with this result must be sent again before its client's later writes are applied. */
  isPutOff(result: Uint8Array): boolean;
  /** Announces the next reads, so that their data can be loaded into the CPU cache together. */
  prefetch?(reads: readonly Read[]): void;
  /**
   * Serves a read, either eagerly (an array) or lazily (any other iterable). `freshness` describes the state
   * at the time it is called. A response's bytes are valid until the next write.
   */
  serveRead(request: NativeRead, freshness: () => ReadFreshness): Iterable<ClientResponse>;
}
