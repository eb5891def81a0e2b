/**
 * Explains in sentences why the store has refused a write.
 *
 * @module
 */
import type { AtomicResult } from "../../../packraft/mod.ts";
import { RejectedError } from "../errors.ts";

const REFUSALS: Readonly<Record<AtomicResult["refusal"], string>> = {
  none: "the store refused it",
  notUnderstood: "the nodes do not understand this write; are they of an older version?",
  notU64: "the value that is there is no 64-bit number",
  operandNotU64: "the operand is no 64-bit number",
  mixedNumbers: "a BigInt and a Number cannot be added",
  unsupportedValue: "the value that is there is no number",
  outOfRange: "the sum would pass its bounds",
  noSuchLease: "the lease has ended",
  keyTooLong: "the key is too long with its version behind it",
  tooManyPairs: "it would delete too many entries at once; client.deleteRange() does it bit by bit",
  tooManyRanges: "it deletes too many ranges; give ten at most",
  tooManySpaces: "there are too many databases",
  tooManyLeases: "there are too many leases",
  notLeaseOwner: "the lease belongs to another identity; use a lease created under the same token name",
};

export function refusedBy({ refusal, mutation }: AtomicResult): RejectedError {
  return new RejectedError(`${REFUSALS[refusal]} (mutation ${mutation + 1}); nothing was written`, refusal);
}
