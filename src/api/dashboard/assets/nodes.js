/**
 * The table of nodes, with the admin actions.
 *
 * @module
 */
import { h } from "preact";
import { request } from "./api.js";
import { count, displayRole, duration, exactDuration, pluralize, size } from "./format.js";
import { isBehind, lag, legend, strip, visibleRange } from "./logs.js";
import { actionButton, card, detailed, field, table } from "./widgets.js";
/** @import { NodeDetails, NodeOverview } from "../api_types.ts" */
/** @import { App } from "./widgets.js" */

const SLOWNESS_LABELS = {
  hung_disk: "Disk hung for",
  disk: "Slow disk:",
  link: "Slow link:",
  host: "Paused for",
};

/** @param {App} app */
export function nodeTable(app) {
  const range = visibleRange(app.overview);
  const isAdmin = app.identity.role === "admin";
  const rows = table(app.overview.nodes, ({ node }) => node, {
    Node: ({ node, host, client_port }) => detailed(`Node ${node}`, `${host}:${client_port}`),
    Role: (node) => {
      const role = displayRole(node, app.overview.leader);
      return h("span", { class: `badge ${role}` }, role);
    },
    Log: ({ report, unreachable_reason }) =>
      report === null ? h("span", { class: "error" }, unreachable_reason) : [
        strip(report, range),
        h(
          "small",
          { class: isBehind(report) ? "error" : "" },
          `Applied ${count(report.last_applied)} · ${lag(report)}`,
        ),
      ],
    Storage: ({ report }) =>
      report && detailed(
        report.write_block === "none" ? size(report.bytes) : h("b", { class: "error" }, "Writes blocked"),
        report.free_bytes !== null && `${size(report.free_bytes)} free`,
      ),
    Latency: ({ report }) => report && latency(report),
    Uptime: ({ report }) => report && detailed(duration(report.uptime_ms), `version ${report.version}`),
    Actions: isAdmin && ((node) => node.member && nodeActions(app, node)),
  });
  return card(
    "nodes",
    "Nodes",
    rows,
    h("div", { class: "toolbar" }, legend(range), isAdmin && addButton(app)),
  );
}

/** @param {NodeDetails} report */
function latency({ slowness, disk_latency_ms, round_trip_ms, election_timeout_ms, configured_timeout_ms }) {
  const format = (/** @type {number} */ ms) => ms === 0 ? "<1 ms" : duration(ms);
  const problems = slowness.map(({ kind, delay_ms }) => `${SLOWNESS_LABELS[kind]} ${duration(delay_ms)}`);
  return detailed(
    problems.length > 0
      ? h("b", { class: "error" }, problems.join(" · "))
      : `Disk ${format(disk_latency_ms)}${round_trip_ms === null ? "" : ` · link ${format(round_trip_ms)}`}`,
    [
      `Election timeout ${exactDuration(election_timeout_ms)}`,
      election_timeout_ms > configured_timeout_ms && [h("br", null), "(lengthened)"],
    ],
  );
}

/** @param {App} app @param {NodeOverview} node */
function nodeActions(app, { node, report, member }) {
  const { leader, voters } = app.overview;
  const post = (/** @type {string} */ path) => request(path, { method: "POST", json: { node } });
  const remaining = voters.total - (member === "voter" ? 1 : 0);
  const isAvailable = report?.write_block === "none" && report.role !== "rejoining" &&
    !report.slowness.some(({ kind }) => kind === "hung_disk");
  const available = Math.min(remaining, voters.available - (member === "voter" && isAvailable ? 1 : 0));
  const spare = available - (Math.floor(remaining / 2) + 1);
  const outlook = spare < 0
    ? "have no quorum"
    : `tolerate ${spare === 0 ? "no node failure" : pluralize(spare, "node failure", "node failures")}`;
  const removal =
    `A removed node shuts down. With ${available} of ${pluralize(remaining, "voter", "voters")} ` +
    `available, the cluster would ${outlook}.`;
  return h(
    "div",
    { class: "buttons" },
    report && leader !== null && node !== leader && member === "voter" && actionButton(app, {
      label: "Make leader",
      title: `Transfer leadership to node ${node}?`,
      run: () => post("transfer").then(({ leader }) => `Node ${leader} is now the leader.`),
    }, "Writes pause for a few milliseconds during the transfer."),
    report && report.last_applied > 0 && actionButton(app, {
      label: "Snapshot",
      title: `Take a snapshot on node ${node}?`,
      run: () => post("snapshot").then(({ index }) => `Node ${node} has a snapshot up to entry ${index}.`),
    }, "The node writes its state to disk and then compacts its log."),
    leader !== null && remaining > 0 && actionButton(app, {
      label: "Remove",
      title: `Remove node ${node} from the cluster?`,
      destructive: true,
      run: () => request(`members/${node}`, { method: "DELETE" }).then(() => `Node ${node} was removed.`),
    }, removal),
  );
}

/** @param {App} app */
function addButton(app) {
  /** @param {Record<string, string>} fields */
  const run = async ({ host, ...fields }) => {
    const numbers = Object.entries(fields).filter(([, text]) => text).map((
      [name, text],
    ) => [name, Number(text)]);
    await request("members", { method: "POST", json: { host, ...Object.fromEntries(numbers) } });
    return `Node ${fields.node} was added; start it now.`;
  };
  const integer = { type: "number", min: 1, max: 65_535, required: true };
  return !app.paused && actionButton(
    app,
    { label: "Add node", title: "Add a node to the cluster", run },
    "The node joins as a learner and becomes a voter once it has caught up. Start it after adding it.",
    h(
      "div",
      { class: "fields" },
      field("Node ID", { ...integer, name: "node" }),
      field("Host", { name: "host", required: true }),
    ),
    h(
      "div",
      { class: "fields" },
      field("Peer port", { ...integer, name: "peer_port" }),
      field("Client port", { ...integer, name: "client_port" }),
      field("HTTP port (optional)", { ...integer, name: "http_port", required: false }),
    ),
  );
}
