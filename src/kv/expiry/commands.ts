/**
 * The commands on leases. They check ownership when they are applied, because on arrival the state may lag
 * behind the log.
 *
 * @module
 */
import {
  type AliasedLease,
  MAX_LEASES,
  MAX_LEASES_PER_OWNER,
  MAX_NON_ADMIN_LEASES,
} from "../../../packraft/mod.ts";
import { ownerName, type Principal } from "../../state_machine/mod.ts";
import { LEASE_OVERHEAD_BYTES } from "../quota.ts";
import { DONE, encodeHistoryResult, encodeRejection } from "../results.ts";
import type { KeyValueState } from "../state.ts";
import { andThen, type CommandWork } from "../work.ts";
import { expiryAfter, Lease } from "./leases.ts";

export function grantLease(
  state: KeyValueState,
  ttlMs: number,
  principal: Principal | undefined,
  alias = 0n,
): Uint8Array {
  const { leases, now: { elapsedMs, index } } = state;
  const owner = ownerName(principal);
  const isAtLimit = principal === undefined || principal.isAdmin
    ? leases.count >= MAX_LEASES
    : leases.count >= MAX_NON_ADMIN_LEASES || leases.countOwnedBy(owner) >= MAX_LEASES_PER_OWNER;
  if (isAtLimit) return encodeRejection("tooManyLeases");
  const overQuota = state.checkQuota(LEASE_OVERHEAD_BYTES);
  if (overQuota !== undefined) return overQuota;
  leases.add(new Lease(index, owner, ttlMs, expiryAfter(elapsedMs, ttlMs), alias));
  return DONE;
}

export function applyAliasedLease(
  state: KeyValueState,
  command: AliasedLease,
  principal: Principal | undefined,
): CommandWork {
  const { database, action, alias, ttlMs } = command;
  const { leases, histories } = state;
  const history = histories.get(database);
  if (history === undefined) return encodeRejection("noHistory");
  const known = leases.getByAlias(alias);
  if (action === "grant" && known !== undefined) return encodeRejection("leaseExists");
  const finish = () =>
    encodeHistoryResult({ revision: history.revision, position: 0, outcomes: [known?.ttlMs ?? ttlMs] });
  if (action === "grant") {
    const result = grantLease(state, ttlMs, principal, alias);
    return result === DONE ? finish() : result;
  }
  return changeLease(state, known?.id ?? 0, action, principal, finish, command);
}

export function changeLease(
  state: KeyValueState,
  id: number,
  action: "renew" | "revoke",
  principal: Principal | undefined,
  finish = () => DONE,
  claim?: AliasedLease,
): CommandWork {
  const lease = state.leases.get(id);
  if (lease === undefined || lease.isExpired(state.now)) return encodeRejection("noSuchLease");
  const isAllowed = principal === undefined || principal.isAdmin || principal.name === lease.owner ||
    (claim !== undefined && state.isOpenTo(lease, claim));
  if (!isAllowed) return encodeRejection("notLeaseOwner");
  if (action === "renew") {
    state.leases.renew(lease, state.now.elapsedMs);
    return finish();
  }
  state.leases.revoke(lease, state.now.index);
  return andThen(state.removeLease(lease), finish);
}
