/**
 * Dashboard entry point: sign-in, the header, and routing. The URL's fragment selects a view and its
 * parameters.
 *
 * @module
 */
import { h, render } from "preact";
import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { hasToken, request, storeToken, useEventValue, useLiveData } from "./api.js";
import { timeOfDay } from "./format.js";
import { findNeededToken, Leases, Locks } from "./inventory.js";
import { Queues } from "./queues.js";
import { Keys } from "./keys.js";
import { ClusterOverview } from "./overview.js";
import { button, errorMessage, field, placeholder, readForm, SignedIn } from "./widgets.js";
/** @import { ComponentChildren } from "preact" */
/** @import { Identity, Overview } from "../api_types.ts" */
/** @import { App } from "./widgets.js" */

const POLL_MS = 1_000;
/** How often the overview is polled while the tab is hidden, to keep the tab's title current. */
const HIDDEN_POLL_MS = 8_000;
const POLL_TIMEOUT_MS = 5_000;
const NOTIFICATION_MS = 6_000;
/** Whether the browser can convert bytes to hex, which the views of keys and queues need. */
const HAS_HEX = "toHex" in Uint8Array.prototype;
const OLD_BROWSER = "This browser is too old to show keys and queues. Use one from September 2025 or later.";
const NO_DIALOG = { owner: "", dialog: /** @type {ComponentChildren} */ (null) };
const OVERVIEW = { path: "#/", name: "Overview", View: ClusterOverview };
const VIEWS = [
  OVERVIEW,
  { path: "#/keys", name: "Keys", View: HAS_HEX ? Keys : () => null },
  { path: "#/leases", name: "Leases", View: Leases },
  { path: "#/locks", name: "Locks", View: Locks },
  { path: "#/queues", name: "Queues", View: HAS_HEX ? Queues : () => null },
];
const TITLE_SYMBOLS = { healthy: "✓ ", degraded: "⚠ ", down: "✕ ", unknown: "" };
const ROLE_NAMES = { monitor: "monitoring only", read: "read-only", write: "read and write", admin: "admin" };

function Dashboard() {
  const [attempt, setAttempt] = useState(0);
  const { data, error } = useLiveData(`session ${attempt}`, {
    async load(signal) {
      const [identity, { operations }] = await Promise.all([
        request("whoami", { signal }),
        request("", { signal }),
      ]);
      return { identity, hasStore: "GET /v1/kv" in operations && identity.role !== "monitor" };
    },
  });
  const authenticate = () => setAttempt(attempt + 1);
  // The dialog is outside the console, so that its text outlasts a token that expires. Only a token with the
  // same name gets it back, and the dialog itself checks that this token may read that text.
  const [{ owner, dialog }, setDialog] = useState(NO_DIALOG);
  const user = data?.identity.name ?? owner;
  const showDialog = (/** @type {ComponentChildren} */ dialog) => setDialog({ owner: user, dialog });
  const discard = () => setDialog(NO_DIALOG);
  useLayoutEffect(() => {
    if (user !== owner) discard();
  }, [user]);
  const [notification, notify] = useState("");
  useEffect(() => {
    const timer = setTimeout(notify, NOTIFICATION_MS, "");
    return () => clearTimeout(timer);
  }, [notification]);
  const needsToken = error?.status === 401;
  return [
    data !== undefined ? h(Console, { ...data, authenticate, showDialog, notify }) : [
      h(Header, { status: "unknown", text: needsToken ? "Sign in" : error ? "Not connected" : "Connecting" }),
      h(
        "main",
        null,
        needsToken
          ? h(SignIn, { authenticate, draftOwner: dialog ? owner : "", discard })
          : errorMessage(error?.message),
      ),
    ],
    h(SignedIn.Provider, { value: data?.identity }, user === owner && dialog),
    h("p", { class: "notification", role: "status" }, notification || null),
  ];
}

/** @param {{ authenticate: () => void, draftOwner: string, discard: () => void }} props */
function SignIn({ authenticate, draftOwner, discard }) {
  const [wasRejected] = useState(hasToken);
  useLayoutEffect(() => {
    storeToken(null);
    document.querySelector("input")?.focus();
  }, []);
  /** @param {SubmitEvent} event */
  const onSubmit = (event) => {
    storeToken(readForm(event).token ?? "");
    authenticate();
  };
  return h(
    "form",
    { class: "card sign-in", onSubmit },
    h(
      "p",
      null,
      "This cluster requires a token. It is kept only in this tab, until you sign out or close it.",
    ),
    field("Access token", { name: "token", type: "password", required: true, "aria-invalid": wasRejected }),
    wasRejected && errorMessage("This token is not valid. It may be mistyped, expired or revoked."),
    draftOwner && h(
      "p",
      { class: "notice" },
      `What you typed is not saved yet. Sign in as ${draftOwner} to continue with it. `,
      "A token with another name, or that may not read it, discards it. ",
      button("Discard it", discard, true),
    ),
    h("button", null, "Sign in"),
  );
}

/**
 * @param {{ status: keyof typeof TITLE_SYMBOLS, text: string, cluster?: string, children?: ComponentChildren
 * }} props
 */
function Header({ status, text, cluster, children }) {
  const suffix = cluster && cluster !== "drafty" ? ` ${cluster}` : "";
  const title = `${TITLE_SYMBOLS[status]}${text} · drafty${suffix}`;
  useLayoutEffect(() => void (document.title = title), [title]);
  return h(
    "header",
    null,
    h("p", { class: "brand" }, h("b", null, "drafty"), suffix),
    h("div", { class: `health ${status}`, "aria-live": "polite" }, h("h1", null, text)),
    children,
  );
}

/**
 * @param {Pick<App, "identity" | "hasStore" | "showDialog" | "notify"> & { authenticate: () => void }} props
 */
function Console({ identity, hasStore, authenticate, showDialog, notify }) {
  const hash = useEventValue(globalThis, "hashchange", () => location.hash);
  const { data: overview, error, loadedMs = 0 } = useLiveData("overview", {
    /** @returns {Promise<Overview>} */
    load: (signal) => request("overview", { signal, timeoutMs: POLL_TIMEOUT_MS }),
    pollMs: POLL_MS,
    hiddenPollMs: HIDDEN_POLL_MS,
  });
  useEffect(() => {
    if (error?.status === 401) authenticate();
  }, [error]);

  const view = hasStore && VIEWS.find(({ path }) => path === hash.split("?")[0]) || OVERVIEW;
  const query = new URLSearchParams(hash.slice(view.path.length));
  const paused = overview?.leader === null;
  /** @type {Parameters<typeof Header>[0]} */
  const health = error
    ? { status: "down", text: `No connection to node ${identity.node}` }
    : overview?.health ?? { status: "unknown", text: "Connecting" };
  const tabs = VIEWS.filter(({ name }) => !findNeededToken(identity, name)).map(({ path, name }) =>
    h("a", { href: path, "aria-current": path === view.path && "page" }, name)
  );
  return [
    h(Header, { ...health, cluster: overview?.cluster_id }, session(identity, authenticate)),
    hasStore && h("nav", { class: "tabs", "aria-label": "Views" }, tabs),
    h(
      "main",
      { class: error ? "stale" : "" },
      error && overview ? staleNotice(error, loadedMs, overview, identity) : errorMessage(error?.message),
      hasStore && !HAS_HEX && errorMessage(OLD_BROWSER),
      paused && view !== OVERVIEW && h(
        "p",
        { class: "notice error", role: "alert" },
        "This view needs a leader, and there is none. ",
        h("a", { href: OVERVIEW.path }, "See why"),
      ),
      overview
        ? h(view.View, { identity, hasStore, overview, query, paused, showDialog, notify })
        : placeholder("Loading…"),
    ),
  ];
}

/** @param {Identity} identity @param {() => void} authenticate */
function session({ name, role, scopes, authenticated, node }, authenticate) {
  const signOut = () => {
    storeToken(null);
    authenticate();
  };
  const user = authenticated
    ? ["Signed in as ", h("b", null, name), ` (${ROLE_NAMES[role]}${scopes ? ", scoped" : ""})`]
    : "Authentication is off";
  return h(
    "div",
    { class: "session" },
    h("p", null, user, " ", h("small", null, `Served by node ${node}`)),
    authenticated && button("Sign out", signOut),
  );
}

/** @param {Error} error @param {number} loadedMs @param {Overview} overview @param {Identity} identity */
function staleNotice(error, loadedMs, { nodes }, identity) {
  const links = nodes.filter(({ node, http_port }) => node !== identity.node && http_port !== 0)
    .map(({ node, host, http_port }) => {
      const href = `//${host.includes(":") ? `[${host}]` : host}:${http_port}/${location.hash}`;
      return h("a", { href }, `Open node ${node}`);
    });
  const text = `Showing the state at ${timeOfDay(loadedMs)}: ${error.message}. Retrying. `;
  return h("p", { class: "notice error", role: "alert" }, text, links);
}

document.body.replaceChildren();
render(h(Dashboard, null), document.body);
