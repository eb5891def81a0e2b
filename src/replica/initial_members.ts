/**
 * The members with which a replica starts, from its configuration file or from its snapshot.
 *
 * @module
 */
import type { ReplicatedState } from "../state_machine/mod.ts";
import { type Configuration, withAddresses } from "../raft/mod.ts";
import { MembersError } from "./errors.ts";

/**
 * The members where the log begins: as the snapshot has them, unless newer ones are known. A cluster whose members have
 * never changed has them from its configuration file.
 */
export function configurationToStartWith(given: Configuration, store: ReplicatedState): Configuration {
  const stored = store.configuration;
  if (stored === undefined || stored.members.length === 0) {
    store.begin(given);
    return given;
  }
  if (given.index > stored.index) return given;
  requireSameBeginning(stored, given);
  return stored.index > 0 ? withAddresses(stored, given) : given;
}

/** If two nodes began with different members, there could be two majorities that share no node. */
export function requireSameBeginning(stored: Configuration, given: Configuration): void {
  if (stored.index > 0 || given.index > 0) return;
  const ids = ({ members }: Configuration) => members.map(({ id }) => id);
  if (ids(stored).join() !== ids(given).join()) throw new MembersError(ids(stored), ids(given));
}
