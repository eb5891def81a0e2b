/**
 * Views of leases and locks. They poll, because renewals cause no watch events.
 *
 * @module
 */
import { h } from "preact";
import { request, useLiveData, withQuery } from "./api.js";
import { count, duration, pluralize } from "./format.js";
import { actionButton, card, detailed, loadingState, placeholder, table } from "./widgets.js";
/** @import { Lease, Lock } from "../api_types.ts" */
/** @import { App } from "./widgets.js" */

export const POLL_MS = 2_000;
const PAGE_ROWS = 100;
const MAX_SHOWN_WAITERS = 3;

/** @param {App} app */
export function Leases(app) {
  return useInventory(
    app,
    "Leases",
    "No leases. Clients create them to hold locks and temporary keys.",
    (/** @type {Lease[]} */ leases) =>
      table(leases, ({ id }) => id, {
        Lease: ({ id }) => `Lease ${id}`,
        Owner: ({ owner }) => owner || "anonymous",
        TTL: ({ ttl_ms }) => duration(ttl_ms),
        Remaining: ({ remaining_ms }) => duration(remaining_ms),
        Keys: ({ keys }) => count(keys),
        Actions: ({ id, keys }) =>
          revokeButton(
            app,
            id,
            "Revoke",
            `Revoke lease ${id}?`,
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
            `lease ${holder.lease}${holder.owner ? ` of ${holder.owner}` : ""}`,
          ),
        "Fencing token": ({ holder }) => h("code", null, holder.fencing_token),
        Waiters: ({ waiters }) =>
          detailed(
            count(waiters.length),
            waiters.slice(0, MAX_SHOWN_WAITERS).map(formatContender).join("; "),
          ),
        Actions: app.identity.role === "admin" &&
          (({ name, holder }) =>
            revokeButton(app, holder.lease, "Force release", `Release the lock ${name}?`, warning)),
      }),
  );
}

/** @template Row @param {App} app @param {string} title @param {string} emptyText @param {(rows: Row[]) => import("preact").ComponentChildren} render */
export function useInventory(app, title, emptyText, render) {
  const { identity, query, paused } = app;
  const name = title.toLowerCase();
  const needed = name === "leases"
    ? identity.role !== "admin" && "an admin token"
    : name === "locks" && identity.scopes && "a token without scopes";
  const path = withQuery(name, { cursor: query.get("cursor") });
  const result = useLiveData(path, {
    load: (signal) => request(path, { signal }),
    pollMs: POLL_MS,
    paused: paused || Boolean(needed),
  });
  if (needed) return card("", title, placeholder(`To see ${name}, sign in with ${needed}.`));
  const { [name]: all, cursor, truncated } = result.data ?? {};
  const end = Number(query.get("offset")) + PAGE_ROWS;
  const next = cursor ? { cursor } : all?.length > end && { offset: end };
  return card(
    "",
    title,
    loadingState(app, result),
    all && (all.length === 0 ? placeholder(emptyText) : render(all.slice(end - PAGE_ROWS, end))),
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
function formatContender({ value, host, pid, lease }) {
  return [value, host, pid && `pid ${pid}`].filter(Boolean).join(", ") || `lease ${lease}`;
}

/** @param {App} app @param {number} lease @param {string} label @param {string} title @param {string} warning */
function revokeButton(app, lease, label, title, warning) {
  const run = () =>
    request(`leases/${lease}`, { method: "DELETE" }).then(() => `Lease ${lease} was revoked.`);
  return actionButton(app, { label, title, run, destructive: true }, warning);
}
