/**
 * Views of leases and locks. They poll, because renewals cause no watch events.
 *
 * @module
 */
import { h } from "preact";
import { request, useLiveData, withQuery } from "./api.js";
import { count, duration, exactDuration, pluralize, withDatabase } from "./format.js";
import { actionButton, card, detailed, loadingState, placeholder, searchForm, table } from "./widgets.js";
/** @import { Lease, Lock } from "../api_types.ts" */
/** @import { App } from "./widgets.js" */

export const POLL_MS = 2_000;
const PAGE_ROWS = 100;
const MAX_SHOWN_WAITERS = 3;

/**
 * Names the token that a view needs, if this identity cannot open the view.
 * @param {App["identity"]} identity @param {string} title the view's
 */
export function findNeededToken({ role, scopes }, title) {
  if (title === "Leases") return role !== "admin" && "an admin token";
  return title === "Locks" && scopes !== null && "a token without scopes";
}

/** @param {App} app */
export function Leases(app) {
  return useInventory(
    app,
    "Leases",
    "No leases. Clients create them to hold locks and temporary keys.",
    (/** @type {Lease[]} */ leases) =>
      table(leases, ({ id }) => id, {
        Lease: ({ id, etcd_id, etcd_id_decimal }) =>
          etcd_id
            ? detailed(`Lease ${etcd_id}`, `${etcd_id_decimal} in decimal; native id ${id}`)
            : `Lease ${id}`,
        Owner: ({ owner }) => owner || "anonymous",
        TTL: ({ ttl_ms }) => exactDuration(ttl_ms),
        Remaining: ({ remaining_ms }) => duration(remaining_ms),
        Keys: ({ keys }) => count(keys),
        Actions: ({ id, etcd_id, keys }) =>
          revokeButton(
            app,
            { lease: id, etcd_lease: etcd_id },
            "Revoke",
            `Revoke lease ${etcd_id ?? id}?`,
            `This deletes its ${pluralize(keys, "key", "keys")} and releases any lock that it holds.`,
          ),
      }),
  );
}

/** @param {App} app */
export function Locks(app) {
  const warning = "This revokes the holder's lease, and the next waiter acquires the lock. " +
    "The holder may keep working until it notices.";
  return useInventory(
    app,
    "Locks",
    "No locks are held.",
    (/** @type {Lock[]} */ locks) =>
      table(locks, ({ db, name }) => JSON.stringify([db, name]), {
        Lock: ({ db, name }) => db ? detailed(name, `in ${db}`) : name,
        Holder: ({ holder }) =>
          detailed(
            formatContender(holder),
            `lease ${holder.etcd_lease ?? holder.lease}${holder.owner ? ` of ${holder.owner}` : ""}`,
          ),
        "Fencing token": ({ holder }) => h("code", null, holder.fencing_token),
        Waiters: ({ waiters }) =>
          detailed(
            count(waiters.length),
            waiters.slice(0, MAX_SHOWN_WAITERS).map(formatContender).join("; "),
          ),
        Actions: app.identity.role === "admin" &&
          (({ db, name, holder }) =>
            revokeButton(
              app,
              holder,
              "Force release",
              `Release the lock ${withDatabase(name, db)}?`,
              warning,
            )),
      }),
  );
}

/**
 * @template Row
 * @param {App} app
 * @param {string} title
 * @param {string} emptyText
 * @param {(rows: Row[]) => import("preact").ComponentChildren} render
 */
export function useInventory(app, title, emptyText, render) {
  const { identity, query, paused } = app;
  const name = title.toLowerCase();
  const needed = findNeededToken(identity, title);
  const path = withQuery(name, { cursor: query.get("cursor") });
  const result = useLiveData(path, {
    load: (signal) => request(path, { signal }),
    pollMs: POLL_MS,
    paused: paused || Boolean(needed),
  });
  if (needed) return card("", title, placeholder(`To see ${name}, sign in with ${needed}.`));
  const { [name]: rows, cursor, truncated } = result.data ?? {};
  const id = name === "leases" && query.get("id");
  const all = id
    ? rows?.filter((/** @type {Lease} */ lease) =>
      [`${lease.id}`, lease.etcd_id_decimal].includes(id) || lease.etcd_id === id.padStart(16, "0")
    )
    : rows;
  const end = Number(query.get("offset")) + PAGE_ROWS;
  const next = cursor ? { cursor } : all?.length > end && { offset: end };
  return card(
    "",
    title,
    name === "leases" &&
      searchForm("Lease id", (text) => withQuery("#/leases", { id: text.trim() }), id || ""),
    loadingState(app, result),
    all &&
      (all.length === 0
        ? placeholder(id ? `No lease has the id ${id}.` : emptyText)
        : render(all.slice(end - PAGE_ROWS, end))),
    truncated && h("p", { class: "aside" }, "The list is too long to show in full."),
    h(
      "div",
      { class: "toolbar" },
      query.size > 0 && h("a", { href: `#/${name}` }, "First page"),
      next && h("a", { href: withQuery(`#/${name}`, next) }, "Next page"),
    ),
  );
}

/** @param {Lock["holder"]} contender */
function formatContender({ value, host, pid, lease, etcd_lease }) {
  return [value, host, pid && `pid ${pid}`].filter(Boolean).join(", ") || `lease ${etcd_lease ?? lease}`;
}

/**
 * @param {App} app
 * @param {Pick<Lock["holder"], "lease" | "etcd_lease">} ids
 * @param {string} label
 * @param {string} title
 * @param {string} warning
 */
function revokeButton(app, { lease, etcd_lease }, label, title, warning) {
  const run = () =>
    request(`leases/${lease}`, { method: "DELETE" }).then(() => `Lease ${etcd_lease ?? lease} was revoked.`);
  return actionButton(app, { label, title, run, destructive: true }, warning);
}
