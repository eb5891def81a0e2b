/**
 * `drafty explain` collects a report from every node and prints a diagnosis in plain English.
 *
 * @module
 */
import { formatServerAddress } from "../../../client/mod.ts";
import {
  type ClusterReports,
  explainCluster,
  explainNode,
  fetchClusterReports,
  isRejection,
  MAX_WAIT_MS,
  toNodeStatuses,
} from "../../../observability/diagnostics/mod.ts";
import type { Arguments } from "../../arguments.ts";
import type { ActionContext } from "../client/client_context.ts";
import { resolveTargets } from "../client/client_targets.ts";
import { type Credentials, loadCredentials } from "../client/credentials.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import { wrapForOutput } from "../../terminal/word_wrap.ts";
import { clusterAdvice } from "../../hints.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonLine, toJsonValue } from "../../formats/json.ts";
import { requireExpectedCluster } from "./expected_cluster.ts";
import { parseDurationMs, parseNodeId } from "../../values.ts";
import { whileWaiting } from "../../wait_notice.ts";

/**
 * @param credentials pass these if already loaded: the token file may be a pipe that can be read only once
 */
export async function runExplain(args: Arguments, io: CliIo, credentials?: Credentials): Promise<number> {
  const [nodeArgument, extra] = [args.values.get("node") ?? [], args.positionals].flat();
  if (extra !== undefined) throw new UsageError(`unexpected argument "${extra}"; usage: drafty explain [ID]`);
  const node = nodeArgument === undefined ? undefined : parseNodeId("node", nodeArgument);
  const timeout = args.values.get("timeout");
  const timeoutMs = timeout === undefined ? MAX_WAIT_MS : parseDurationMs("timeout", timeout);
  // Query all nodes: explaining a single node also needs the leader's report.
  const { targets, platform, insecure, cluster: expected } = resolveTargets(args, undefined);
  const options = {
    ...credentials ?? { ...loadCredentials(args), platform: io.platform ?? platform, insecure },
    timeoutMs,
  };
  using _waiting = args.flags.has("json")
    ? undefined
    : whileWaiting(() => io.err("waiting for the cluster: not all nodes have reported their status\n"));
  const cluster = await fetchClusterReports(targets, options);
  // Check first: advice about another cluster's members could damage this one.
  if (expected.id !== undefined) requireExpectedCluster(toNodeStatuses(cluster), expected);
  if (node !== undefined) requireKnown(cluster, node);

  const explanation = node === undefined
    // Without a configuration, the targets are only default addresses: `drafty dev` may run fewer nodes.
    ? explainCluster(expected.id === undefined ? { ...cluster, configured: [] } : cluster, clusterAdvice)
    : explainNode(cluster, node, clusterAdvice);
  const hasReport = cluster.reports.length > 0;
  if (args.flags.has("json")) io.out(jsonLine({ explanation, nodes: nodesJson(cluster) }));
  else if (hasReport) io.out(explanation.map((line) => wrapForOutput(io, line)).join(""));
  if (!hasReport) throw new CommandError("unreachable", explanation.join(" "));
  return EXIT_CODES.success;
}

/** Adapts {@linkcode runExplain} for `drafty client` and the REPL. */
export function explain(
  { args, io, credentials }: ActionContext,
  [word]: readonly string[],
): Promise<number> {
  const values = new Map([...args.values, ...(word === undefined ? [] : [["node", word] as const])]);
  return runExplain({ positionals: [], flags: args.flags, values }, io, credentials);
}

/** Throws if the node is in neither the configuration nor the reported membership. */
function requireKnown({ reports, unreachable, configured }: ClusterReports, node: number): void {
  const found = [...reports, ...unreachable].flatMap((item) => item.node ?? []);
  const known = [...new Set([...configured, ...found])].sort((a, b) => a - b);
  // With only unreachable addresses, no IDs are known and the node may still exist.
  if (known.length > 0 && !known.includes(node)) {
    throw new UsageError(`unknown node ${node}; expected one of ${known.join(", ")}`);
  }
}

function nodesJson({ reports, unreachable }: ClusterReports): unknown[] {
  const responding = reports.map(
    ({ type: _type, traffic: _traffic, rates: _rates, events: _events, ...report }) => {
      const { node, ...rest } = report;
      return { node, reachable: true, ...rest };
    },
  );
  const unresponsive = unreachable.map(({ node, address, cause }) => (
    { node: node ?? null, reachable: isRejection(cause), address: formatServerAddress(address), cause }
  ));
  return [...responding, ...unresponsive].sort((a, b) => (a.node ?? 0) - (b.node ?? 0)).map(toJsonValue);
}
