/**
 * `drafty locks`, `drafty lease list` and `drafty lease revoke`.
 *
 * @module
 */
import { ETCD_DATABASE, type LeaseReport, LOCK_DATABASE } from "../../../../packraft/mod.ts";
import { checkedDatabase, type StoreCalls, toRejectedError } from "../../../calls/mod.ts";
import { formatCount, formatDuration } from "../../../observability/diagnostics/explain/phrases.ts";
import { leaseToJson, locksToJson, readEtcdLocks } from "../../../formats/mod.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { printable } from "../../formats/render.ts";
import { type Cell, table } from "../../terminal/table.ts";
import type { ActionContext } from "../client/client_context.ts";
import { createStoreCalls } from "../client/store_access.ts";

const CONCURRENT_REVOCATIONS = 512;
const UNBOUNDED = new Uint8Array();

export async function listLeases(context: ActionContext): Promise<number> {
  const { io, isJson, args } = context;
  const leases = await findLeases(createStoreCalls(context), args.values.get("owner"));
  if (isJson) {
    io.out(jsonLine(leases.map(leaseToJson)));
  } else {
    const hasAliases = leases.some(({ alias }) => alias !== 0n);
    const rows = leases.map(leaseToJson).map(
      ({ id, etcd_id, etcd_id_decimal, owner, ttl_ms, remaining_ms, keys }) => {
        const etcdIds = hasAliases ? [etcd_id, etcd_id_decimal] : [];
        return [id, ...etcdIds, toCell(owner), formatDuration(ttl_ms), formatDuration(remaining_ms), keys];
      },
    );
    const head = ["id", ...hasAliases ? ["etcd id", "in decimal"] : [], "owner", "ttl", "remaining", "keys"];
    io.out(rows.length === 0 ? "no leases\n" : table(head, rows, io));
  }
  return EXIT_CODES.success;
}

export async function revokeLeases(context: ActionContext, [id]: readonly string[]): Promise<number> {
  const { io, isJson, args } = context;
  const owner = args.values.get("owner");
  // An empty owner is probably an unset shell variable, and would match every lease created without a token.
  if ((id === undefined) === (owner === undefined) || owner === "") {
    throw new UsageError("specify either a lease ID or --owner NAME; drafty lease list shows both");
  }
  const calls = createStoreCalls(context);
  const ids: (number | bigint)[] = id === undefined
    ? (await findLeases(calls, owner)).map(({ id }) => id)
    : [parseLeaseId(id)];
  let revoked = 0;
  while (ids.length > 0) {
    await Promise.all(
      ids.splice(0, CONCURRENT_REVOCATIONS).map(async (lease) => {
        const { result } = typeof lease === "number"
          ? await calls.command("revokeLease", { lease })
          : await calls.command("aliasedLease", {
            database: ETCD_DATABASE,
            action: "revoke",
            alias: lease,
            ttlMs: 0,
          });
        if (result.status === "done") revoked++;
        else if (result.rejection !== "noSuchLease") throw toRejectedError(result);
      }),
    );
  }
  if (id !== undefined && revoked === 0) {
    throw new CommandError(
      "noSuchName",
      `lease ${id} not found; it may have expired (see drafty lease list)`,
    );
  }
  io.out(isJson ? jsonLine({ ok: true, revoked }) : `revoked ${formatCount(revoked, "lease")}\n`);
  return EXIT_CODES.success;
}

export async function listLocks(context: ActionContext): Promise<number> {
  const { io, isJson, args } = context;
  const database = args.values.get("db");
  if (database !== undefined) checkedDatabase(database);
  const isListed = (db: string | null) => database === undefined || db === database;
  const calls = createStoreCalls(context);
  const { ranges: [all] } = await calls.read({
    database: LOCK_DATABASE,
    ranges: [{ from: UNBOUNDED, before: UNBOUNDED, limit: 0, reverse: false, select: "entries" }],
  });
  const leases = await calls.leases();
  const locks = [
    ...locksToJson(all?.entries ?? [], leases).filter(({ db }) => isListed(db)),
    ...isListed(ETCD_DATABASE) ? await readEtcdLocks(calls, leases) : [],
  ];
  if (isJson) {
    io.out(jsonLine(locks));
  } else {
    const rows = locks.flatMap(({ db, name, holder, waiters }) =>
      [holder, ...waiters].map(({ lease, etcd_lease, owner, host, pid, fencing_token }, position) => {
        const state = position === 0 ? "held" : "waiting";
        return [
          toCell(name),
          toCell(db),
          state,
          etcd_lease ?? lease,
          toCell(owner),
          toCell(host),
          pid,
          fencing_token,
        ];
      })
    );
    const head = ["lock", "database", "state", "lease", "owner", "host", "pid", "fencing token"];
    io.out(rows.length === 0 ? "no locks\n" : table(head, rows, io));
  }
  return EXIT_CODES.success;
}

/** A bigint is an etcd id. Versions, and so native ids, have at most 15 digits. */
function parseLeaseId(text: string): number | bigint {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  const [, minus, hex, decimal] = /^(-?)(?:([\da-f]{1,16})|(\d{17,19}))$/i.exec(text) ?? [];
  if (minus !== undefined) return BigInt.asIntN(64, BigInt(decimal ?? `0x${hex}`) * (minus ? -1n : 1n));
  throw new UsageError(
    `lease ID must be an integer or an etcd id in hex, got "${text}"; see drafty lease list or drafty locks`,
  );
}

async function findLeases(calls: StoreCalls, owner: string | undefined): Promise<LeaseReport[]> {
  return (await calls.leases()).filter((lease) => owner === undefined || lease.owner === owner);
}

function toCell(text: string | null): Cell {
  return text ? printable(text) : null;
}
