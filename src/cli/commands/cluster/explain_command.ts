/**
 * `drafty explain` asks all nodes what they know, and explains the result in sentences.
 *
 * @module
 */
import { nameOf } from "../../../client/mod.ts";
import {
  type ClusterReports,
  clusterReports,
  explainCluster,
  explainNode,
  isRejection,
  MAX_WAIT_MS,
  statusesOf,
} from "../../../diagnostics/mod.ts";
import type { Arguments } from "../../arguments.ts";
import type { ActionContext } from "../client/client_context.ts";
import { targetsOf } from "../client/client_targets.ts";
import { type Credentials, credentialsOf } from "../client/credentials.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import { shownOn } from "../../terminal/word_wrap.ts";
import { clusterAdviceOf } from "../../hints.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonFrom, jsonLine } from "../../formats/json.ts";
import { requireMeantCluster } from "./expected_cluster.ts";
import { durationMs, nodeNumber } from "../../values.ts";

/** @param credentials those that were read already: a token may come from a pipe, which can be read only once */
export async function runExplain(given: Arguments, io: CliIo, credentials?: Credentials): Promise<number> {
  const [named, extra] = [given.values.get("node") ?? [], given.positionals].flat();
  if (extra !== undefined) throw new UsageError(`unexpected argument "${extra}"; usage: drafty explain [ID]`);
  const node = named === undefined ? undefined : nodeNumber("node", named);
  const timeout = given.values.get("timeout");
  const timeoutMs = timeout === undefined ? MAX_WAIT_MS : durationMs("timeout", timeout);
  // All nodes are asked: to explain one of them, the report of the leader is needed too.
  const { targets, platform, insecure, cluster: meant } = targetsOf(given, undefined);
  const asking = {
    ...credentials ?? { ...credentialsOf(given), platform: io.platform ?? platform, insecure },
    timeoutMs,
  };
  const cluster = await clusterReports(targets, asking);
  // Before any sentence: advice about the members of another cluster would do harm to this one.
  if (meant.id !== undefined) requireMeantCluster(statusesOf(cluster), meant);
  if (node !== undefined) requireKnown(cluster, node);

  const sentences = node === undefined
    ? explainCluster(cluster, clusterAdviceOf)
    : explainNode(cluster, node, clusterAdviceOf);
  const hasAnswer = cluster.reports.length > 0;
  if (given.flags.has("json")) io.out(jsonLine({ sentences, nodes: nodesJson(cluster) }));
  else if (hasAnswer) io.out(sentences.map((sentence) => shownOn(io, sentence)).join(""));
  if (!hasAnswer) throw new CommandError("unreachable", sentences.join(" "));
  return EXIT_CODES.done;
}

/** The same as a command of the client. */
export function explain(
  { given, io, credentials }: ActionContext,
  [word]: readonly string[],
): Promise<number> {
  const values = new Map([...given.values, ...(word === undefined ? [] : [["node", word] as const])]);
  return runExplain({ positionals: [], flags: given.flags, values }, io, credentials);
}

/** Throws for a node that neither the configuration nor any member knows. */
function requireKnown({ reports, unreachable, configured }: ClusterReports, node: number): void {
  const found = [...reports, ...unreachable].flatMap((one) => one.node ?? []);
  const known = [...new Set([...configured, ...found])].sort((a, b) => a - b);
  // If only addresses are known and none answers, the node may exist.
  if (known.length > 0 && !known.includes(node)) {
    throw new UsageError(`--node ${node} is not known; give one of ${known.join(", ")}`);
  }
}

/** All nodes with their reports, in the order of their ids. */
function nodesJson({ reports, unreachable }: ClusterReports): unknown[] {
  const answered = reports.map(
    ({ type: _type, traffic: _traffic, paces: _paces, events: _events, ...report }) => {
      const { node, ...rest } = report;
      return { node, reachable: true, ...rest };
    },
  );
  const silent = unreachable.map(({ node, address, silence }) => (
    { node: node ?? null, reachable: isRejection(silence), address: nameOf(address), silence }
  ));
  return [...answered, ...silent].sort((a, b) => (a.node ?? 0) - (b.node ?? 0)).map(jsonFrom);
}
