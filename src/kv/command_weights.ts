/**
 * How much work a command may be, in puts. A batch is applied whole, so 200 deletes of a range in one would stop every
 * node for half a second. A weight that is too high costs little: batches that are proposed together share their sync.
 *
 * @module
 */
import { ATOMIC, ByteReader, MAX_DELETED_PAIRS, STORE_COMMANDS } from "../../packraft/mod.ts";
import { NO_PUT } from "./command.ts";
import { REMOVED_AT_ONCE } from "./state.ts";

/** To read a longer atomic once more may cost more than to give it a batch of its own. */
const MAX_WEIGHED_BYTES = 8 * 1024;

/** @param command one that `levelOfCommand` has understood */
export function weightOfCommand(command: Uint8Array): number {
  if (command[0] !== NO_PUT) return 1;
  switch (command[1]) {
    case STORE_COMMANDS.deleteSome.number:
    case STORE_COMMANDS.dropSpace.number: // it goes through all leases of the space
      return MAX_DELETED_PAIRS;
    case STORE_COMMANDS.endLease.number:
      return REMOVED_AT_ONCE;
    case STORE_COMMANDS.atomic.number: {
      if (command.length > MAX_WEIGHED_BYTES) return MAX_DELETED_PAIRS;
      const { checks, mutations } = ATOMIC.read(new ByteReader(command, 2));
      const hasRange = mutations.some(({ kind }) => kind === "deleteRange");
      return Math.max(1, checks.length, hasRange ? MAX_DELETED_PAIRS : mutations.length);
    }
    default:
      return 1;
  }
}
