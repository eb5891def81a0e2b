/**
 * Checks stale reads: the value must match the reported applied index, and the reported staleness bound must
 * hold.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, ClientResponseOf } from "../../packraft/mod.ts";
import type { Command } from "../../src/kv/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { AcknowledgedWrites, writtenAt } from "./acknowledged_writes.ts";
import { isSameBytes } from "./seen_entries.ts";
import { Violation } from "./violation.ts";

/** A key's value as of `index`; undefined if that entry deleted it. */
interface Version {
  readonly index: number;
  readonly value: Uint8Array | undefined;
}

export class ReadChecker {
  /** The versions of each key (in hex), oldest first. */
  readonly #versions = new Map<string, Version[]>();
  readonly acknowledged = new AcknowledgedWrites();

  /** Records the put or delete that took effect at `index`. Must be called in log order. */
  recordWrite(index: number, command: Command): void {
    const key = command.key.toHex();
    const version = { index, value: command.kind === "put" ? command.value : undefined };
    const versions = this.#versions.get(key);
    if (versions === undefined) this.#versions.set(key, [version]);
    else versions.push(version);
  }

  /** Called when a node responds to a request that it received at `requestedMs`. */
  onResponse(
    node: NodeId,
    request: ClientRequest,
    response: ClientResponse,
    { requestedMs, departMs }: { readonly requestedMs: number; readonly departMs: number },
  ): void {
    for (const index of writtenAt(response)) this.acknowledged.record(index, departMs);
    if (response.type === "GetResponse" && request.type === "GetRequest" && request.mode === "stale") {
      this.check(node, request.key.toHex(), response, requestedMs);
    }
  }

  /** Checks a stale read of `key` (hex) that was requested at `requestedMs`. */
  check(
    node: NodeId,
    key: string,
    { found, value, appliedIndex, isAgeKnown, ageMs }: ClientResponseOf<"GetResponse">,
    requestedMs: number,
  ): void {
    const version = this.#versions.get(key)?.findLast(({ index }) => index <= appliedIndex);
    if (found !== (version?.value !== undefined) || !isSameBytes(value, version?.value ?? NO_VALUE)) {
      throw new Violation(
        "bounded-staleness",
        `node ${node} returned a value that the key did not have at entry ${appliedIndex}`,
      );
    }
    if (!isAgeKnown) return;
    const missing = this.acknowledged.missing(appliedIndex, requestedMs - ageMs);
    if (missing === undefined) return;
    throw new Violation(
      "bounded-staleness",
      `node ${node} reported at most ${ageMs} ms of staleness at entry ${appliedIndex}, but ` +
        `entry ${missing.index} was acknowledged ${
          Math.round(requestedMs - missing.atMs)
        } ms before the read`,
    );
  }
}

const NO_VALUE = new Uint8Array();
