/**
 * Snapshots, digests and the quota treat a key's revisions (`key_revisions.ts`) as a separate *revision
 * entry*, which is never stored in memory:
 *
 * ```
 * key      the key
 * value    varint create revision, modification revision, write count
 * version  the undo log position of the key's last change
 * ```
 *
 * @module
 */
import { ByteWriter, type RevisionFields, varintBytes } from "../../../packraft/mod.ts";
import { hashBytes } from "../../state_machine/mod.ts";
import { computeEntryBytes } from "../quota.ts";
import { entryDigest } from "./entry_records.ts";
import { INITIAL_REVISIONS, type KeyRevisions, writeRevisions } from "./key_revisions.ts";

const shared = new ByteWriter(4_096);

/** The totals that an `EntryStore` would have if it held a history's revision entries. */
export class RevisionTotals {
  size = 0;
  contentBytes = 0;
  digest = 0;

  /** The bytes that count towards the storage quota. */
  get usedBytes(): number {
    return this.contentBytes + this.size * computeEntryBytes(0, false);
  }

  /** Adds (`sign` 1) or subtracts (`sign` -1) a key's revision entry, if it has one. */
  count(key: Uint8Array, revisions: KeyRevisions | undefined, sign: 1 | -1): void {
    if (!hasRevisionEntry(revisions)) return;
    shared.reset();
    writeRevisionEntry(shared, key, revisions);
    const bytesDigest = hashBytes(shared.view());
    this.size += sign;
    this.contentBytes += sign * (key.length + measureRevisions(revisions));
    this.digest = (this.digest + sign * entryDigest(bytesDigest, revisions.position, 0, undefined)) >>> 0;
  }
}

export function hasRevisionEntry(revisions: KeyRevisions | undefined): revisions is KeyRevisions {
  return revisions !== undefined && revisions !== INITIAL_REVISIONS;
}

/** Writes the key and value of a revision entry. */
export function writeRevisionEntry(writer: ByteWriter, key: Uint8Array, revisions: RevisionFields): void {
  writer.bytes(key);
  writer.varint(measureRevisions(revisions));
  writeRevisions(writer, revisions);
}

function measureRevisions({ createRevision, modRevision, writeCount }: RevisionFields): number {
  return varintBytes(createRevision) + varintBytes(modRevision) + varintBytes(writeCount);
}
