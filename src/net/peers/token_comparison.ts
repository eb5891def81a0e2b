/**
 * Detects peers whose token files differ from this node's. Only removals are replicated, so a node that
 * missed a copy would otherwise refuse a new token, or keep one's old permissions, unnoticed.
 *
 * @module
 */
import { decodeTokenChecksum, encodeTokenChecksum, type PeerEnvelope } from "../../../packraft/mod.ts";
import type { AccessPolicy } from "../../auth/mod.ts";

export class TokenComparison {
  readonly #access: AccessPolicy | undefined;
  readonly #retentionMs: number;
  /** The time of the latest message from each peer whose tokens differ. */
  readonly #mismatches = new Map<number, number>();
  #encoded: { readonly checksum: number; readonly header: Uint8Array } | undefined;

  /** @param retentionMs the time without contact after which a peer counts as unreachable */
  constructor(access: AccessPolicy | undefined, retentionMs: number) {
    this.#access = access;
    this.#retentionMs = retentionMs;
  }

  /**
   * The envelope header with the checksum of this node's tokens, which is sent in every peer message.
   * Undefined if authentication is off.
   */
  get header(): Uint8Array | undefined {
    const checksum = this.#access?.checksum;
    if (checksum === undefined) return undefined;
    if (this.#encoded?.checksum !== checksum) {
      this.#encoded = { checksum, header: encodeTokenChecksum(checksum) };
    }
    return this.#encoded.header;
  }

  /** How many revoked credentials this node's access policy knows of. */
  get revokedCount(): number {
    return this.#access?.revoked?.size ?? 0;
  }

  record({ from, headers }: PeerEnvelope, nowMs: number): void {
    if ((headers && decodeTokenChecksum(headers)) === this.#access?.checksum) this.#mismatches.delete(from);
    else this.#mismatches.set(from, nowMs);
  }

  findMismatchedPeers(nowMs: number): number[] {
    return [...this.#mismatches].filter(([, atMs]) => nowMs - atMs <= this.#retentionMs)
      .map(([node]) => node).sort((a, b) => a - b);
  }
}
