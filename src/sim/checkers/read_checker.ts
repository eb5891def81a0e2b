/**
 * Judges reads that ask nobody: whether what they saw is the state that they name, and whether it is as new as they say.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, ClientResponseOf } from "../../../packraft/mod.ts";
import type { Command } from "../../kv/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { AnsweredWrites, writtenAt } from "./acknowledged_writes.ts";
import { isSameBytes } from "./entry_history.ts";
import { Violation } from "./violation.ts";

/** A key's value from an entry on; undefined if that removed it. */
interface Version {
  readonly index: number;
  readonly value: Uint8Array | undefined;
}

export class ReadJudge {
  /** By key, the oldest first. */
  readonly #versions = new Map<string, Version[]>();
  readonly answered = new AnsweredWrites();

  /** A command took effect at `index`, which is after all others. */
  noteWrite(index: number, command: Command): void {
    const key = command.key.toHex();
    const version = { index, value: command.kind === "put" ? command.value : undefined };
    const versions = this.#versions.get(key);
    if (versions === undefined) this.#versions.set(key, [version]);
    else versions.push(version);
  }

  /** An answer leaves a node, for a client that asked at `askedMs`. */
  onAnswer(
    node: NodeId,
    request: ClientRequest,
    response: ClientResponse,
    { askedMs, departMs }: { readonly askedMs: number; readonly departMs: number },
  ): void {
    for (const index of writtenAt(response)) this.answered.note(index, departMs);
    if (response.type === "GetResponse" && request.type === "GetRequest" && request.mode === "stale") {
      this.judge(node, request.key.toHex(), response, askedMs);
    }
  }

  /** A node has read `key`, given in hex, for a reader that asked at `askedMs`. */
  judge(
    node: NodeId,
    key: string,
    { found, value, appliedIndex, isAgeKnown, ageMs }: ClientResponseOf<"GetResponse">,
    askedMs: number,
  ): void {
    const version = this.#versions.get(key)?.findLast(({ index }) => index <= appliedIndex);
    if (found !== (version?.value !== undefined) || !isSameBytes(value, version?.value ?? NO_VALUE)) {
      throw new Violation(
        "reads-say-how-old",
        `node ${node} read a value that was not there after entry ${appliedIndex}`,
      );
    }
    if (!isAgeKnown) return;
    const missing = this.answered.missing(appliedIndex, askedMs - ageMs);
    if (missing === undefined) return;
    throw new Violation(
      "reads-say-how-old",
      `node ${node} says that it lacks no write older than ${ageMs} ms; it has applied up to entry ${appliedIndex}, ` +
        `and entry ${missing.index} was answered ${Math.round(askedMs - missing.atMs)} ms before the read`,
    );
  }
}

const NO_VALUE = new Uint8Array();
