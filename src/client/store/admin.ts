/**
 * Operations on the whole store.
 *
 * @module
 */
import { ETCD_DATABASE, formatVersionstamp, LOCK_DATABASE } from "../../../packraft/mod.ts";
import {
  CALL_OPTIONS,
  type CallOptions,
  checkedDatabase,
  checkInteger,
  findQueues,
  groupLocks,
  type LeaseInfo,
  type LockInfo,
  pickCallOptions,
  readAge,
  readEtcdLocks,
  selectorBounds,
  toLeaseInfo,
  toRejectedError,
  validateOptions,
} from "../../calls/mod.ts";
import type { RpcCalls } from "./rpc_calls.ts";
import { runAs } from "../operation_names.ts";

/**
 * Backups, and the leases, locks and queues of all databases: `client.admin`. A call rejects with
 * `ForbiddenError` if it needs the admin role and the token lacks it.
 *
 * @example
 * ```ts ignore
 * const lease = await client.lease();
 * console.log((await client.admin.leases()).length); // 1
 * console.log(await client.admin.revokeLease(lease.id)); // true
 * ```
 */
export class Admin {
  readonly #calls: RpcCalls;

  /** @ignore Use `client.admin`. */
  constructor(calls: RpcCalls) {
    this.#calls = calls;
  }

  /**
   * Passes a consistent backup to `write`, chunk by chunk, in the format that `drafty restore` reads. Chunks
   * that arrive while `write` is pending are buffered. If the call rejects, discard what was written.
   *
   * Resolves to the backup's version. With `stale`, it needs no quorum, and `ageMs` bounds how far behind it
   * is, if the node knows.
   *
   * @example
   * ```ts ignore
   * const chunks: Uint8Array[] = [];
   * const { version } = await client.admin.backup((chunk) => chunks.push(chunk), { timeoutMs: 600_000 });
   * await client.admin.recordBackup();
   * console.log(`${chunks.length} chunks, as of version ${version}`);
   * ```
   */
  backup(
    write: (chunk: Uint8Array) => unknown,
    options?: CallOptions & { readonly stale?: boolean | undefined },
  ): Promise<{ readonly version: string; readonly ageMs: number | undefined }> {
    return runAs("admin.backup", async () => {
      validateOptions(options, { stale: "boolean", ...CALL_OPTIONS });
      const { client, platform, timeSlice } = this.#calls;
      platform.expectMany?.(); // loads the faster, native CRC-32 for the large download
      const request = { type: "BackupRequest", mode: options?.stale ? "stale" : "any" } as const;
      let version = "";
      let ageMs: number | undefined;
      for await (const page of client.stream(request, "QueryResponse", pickCallOptions(options))) {
        version ||= formatVersionstamp(page.appliedIndex);
        ageMs = readAge(page).ageMs;
        for (const chunk of page.results) {
          options?.signal?.throwIfAborted();
          await write(new Uint8Array(chunk)); // a copy, since `write` may transfer the chunk's buffer
          if (timeSlice.isOver) await timeSlice.pause();
        }
      }
      return { version, ageMs };
    });
  }

  /**
   * Sets the time of the last backup, which alerts and the dashboard use. Call it once the backup is durable.
   *
   * **Unstable**; see `docs/reference/stability.md`.
   */
  recordBackup(options?: CallOptions): Promise<void> {
    return runAs("admin.recordBackup", async () => {
      validateOptions(options, CALL_OPTIONS);
      await this.#calls.command("recordBackup", {}, options);
    });
  }

  /** Lists all leases. */
  leases(options?: CallOptions): Promise<LeaseInfo[]> {
    return runAs("admin.leases", async () => {
      validateOptions(options, CALL_OPTIONS);
      return (await this.#calls.leases(options)).map(toLeaseInfo);
    });
  }

  /**
   * Revokes a lease by its `id` or its `etcdId`, which deletes its keys and releases its lock. Resolves to
   * false if it does not exist. Only the leases of other tokens need the admin role.
   *
   * Revoke a lock's waiters before its holder. Otherwise each is handed the lock in turn, and believes that
   * it holds it until its next renewal.
   */
  revokeLease(id: number | bigint, options?: CallOptions): Promise<boolean> {
    return runAs("admin.revokeLease", async () => {
      validateOptions(options, CALL_OPTIONS);
      if (typeof id !== "bigint") checkInteger("id", id, 0);
      const revocation = { database: ETCD_DATABASE, action: "revoke", ttlMs: 0 } as const;
      const { result } = typeof id === "bigint"
        ? await this.#calls.command("aliasedLease", { ...revocation, alias: id }, options)
        : await this.#calls.command("revokeLease", { lease: id }, options);
      if (result.status !== "done" && result.rejection !== "noSuchLease") throw toRejectedError(result);
      return result.status === "done";
    });
  }

  /**
   * Lists the held locks of one `database` or of all, including those of etcd clients.
   *
   * @example
   * ```ts ignore
   * await using _lock = await client.lock("deploy");
   * console.log((await client.admin.locks()).map(({ name }) => name).join()); // deploy
   * ```
   */
  locks(options?: CallOptions & { readonly database?: string | undefined }): Promise<LockInfo[]> {
    return runAs("admin.locks", async () => {
      validateOptions(options, { database: "string", ...CALL_OPTIONS });
      const only = options?.database && checkedDatabase(options.database);
      const isListed = (database: string) => only === undefined || database === only;
      const call = this.#calls.shareTimeout(options);
      const range = {
        ...selectorBounds(LOCK_DATABASE, {}),
        limit: 0,
        reverse: false,
        select: "entries",
      } as const;
      const { ranges: [all] } = await this.#calls.read({ database: LOCK_DATABASE, ranges: [range] }, call);
      const leases = await this.#calls.leases(call);
      return [
        ...groupLocks(all?.entries ?? [], leases).filter(({ database }) => isListed(database)),
        ...isListed(ETCD_DATABASE) ? await readEtcdLocks(this.#calls, leases, call) : [],
      ];
    });
  }

  /**
   * Lists the queues that have jobs, workers or recent work. `database` is empty for a queue that belongs
   * to no named database. Any token without a scope may call this method.
   *
   * @example
   * ```ts ignore
   * await client.queue("mail").enqueue("hello");
   * console.log((await client.admin.queues()).map(({ name }) => name).join()); // mail
   * await client.queue("mail").purge();
   * ```
   */
  queues(options?: CallOptions): Promise<{ readonly database: string; readonly name: string }[]> {
    return runAs("admin.queues", async () => {
      validateOptions(options, CALL_OPTIONS);
      const queues = [];
      for await (const { keys } of findQueues(this.#calls, undefined, undefined, options)) {
        queues.push({ database: keys.database, name: keys.name });
      }
      return queues;
    });
  }
}
