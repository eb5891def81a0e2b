/**
 * One chaos round: run the workload and the nemesis, heal the cluster, then check the history. Each round
 * uses fresh keys, which bounds the linearizability checker's search.
 *
 * @module
 */
import { AcknowledgedWrites } from "../../../sim/checkers/acknowledged_writes.ts";
import { type Operation, OperationRecorder } from "../../../sim/linearizability/history.ts";
import { checkLinearizability, describeViolation } from "../../../sim/linearizability/linearizability.ts";
import type { NodeCluster } from "../../support/processes/cluster.ts";
import { CONSOLE_FAULTS, type Fault, LINK_FAULTS, PROCESS_FAULTS, SYSTEM_CALL_FAULTS } from "./faults.ts";
import { Nemesis } from "./nemesis.ts";
import { attempt, RECOVERY_TIMEOUT_MS } from "../../support/processes/agreement.ts";
import type { Acknowledged } from "../../support/processes/stored_logs.ts";
import { StaleReader } from "../../support/processes/stale_reader.ts";
import { sleep } from "../../support/waiting.ts";
import { type OperationCounts, Workload } from "./workload.ts";

export interface RoundOptions {
  readonly cluster: NodeCluster;
  readonly seed: number;
  /** Key prefix. Must be unique within the cluster. */
  readonly name: string;
  readonly durationMs: number;
  readonly hasStrace: boolean;
  /** Default: all available faults. */
  readonly faultGroups?: Readonly<Record<string, readonly Fault[]>>;
  /** The round appends its acknowledged writes to this array. */
  readonly acknowledged: Acknowledged[];
}

export interface RoundResult {
  readonly operations: OperationCounts;
  /** Number of stale reads whose staleness bound was checked. */
  readonly stalenessChecks: number;
  readonly faults: ReadonlyMap<string, number>;
  readonly history: readonly Operation[];
  readonly violations: readonly string[];
}

const KEY_COUNT = 8;
const CLIENT_COUNT = 6;
/** Yields a few hundred calls per second: enough to overlap every fault without saturating the harness. */
const MAX_THINK_TIME_MS = 40;
const STALE_READ_PAUSE_MS = 10;

/** Reports cluster failures as violations. Rejects only if the harness itself fails. */
export async function runRound(options: RoundOptions): Promise<RoundResult> {
  const { cluster, seed, name, durationMs, acknowledged } = options;
  const recorder = new OperationRecorder();
  const keys = Array.from({ length: KEY_COUNT }, (_, at) => `${name}-${"abcdefgh"[at]}`);
  const violations: string[] = [];
  const ackTimes = new AcknowledgedWrites();
  const workload = new Workload({
    servers: cluster.servers,
    keys,
    clientCount: CLIENT_COUNT,
    seed,
    maxThinkTimeMs: MAX_THINK_TIME_MS,
    recorder,
    acknowledged,
    ackTimes,
  });
  const readers = cluster.nodes.map(({ id, address }) =>
    new StaleReader({
      node: id,
      port: address.clientPort,
      key: keys[0] ?? "",
      ackTimes,
      burst: 1,
      pauseMs: STALE_READ_PAUSE_MS,
    })
  );
  const nemesis = new Nemesis({
    cluster,
    seed,
    faultGroups: options.faultGroups ?? defaultFaultGroups(options),
  });
  await sleep(durationMs);
  await attempt("failed to heal faults", violations, () => nemesis.stop());
  await attempt("a client failed", violations, () => workload.stop());
  await attempt("cluster did not recover after healing", violations, async () => {
    await cluster.waitForEqualApplied(RECOVERY_TIMEOUT_MS);
    await readAll(cluster, keys, recorder);
  });
  for (const reader of readers) {
    await attempt("a reader failed", violations, () => reader.stop());
    if (reader.violation !== undefined) violations.push(reader.violation);
  }
  const history = recorder.operations();
  const result = checkLinearizability(history);
  if (result.outcome !== "linearizable") violations.push(describeViolation(result));
  violations.push(...cluster.unexpectedExits.splice(0));
  const stalenessChecks =
    readers.flatMap(({ reads }) => reads).filter(({ ageMs }) => ageMs !== undefined).length;
  return { stalenessChecks, operations: workload.counts, faults: nemesis.counts, history, violations };
}

function defaultFaultGroups({ cluster, hasStrace }: RoundOptions): Record<string, readonly Fault[]> {
  return {
    processes: [...PROCESS_FAULTS, ...(hasStrace ? SYSTEM_CALL_FAULTS : [])],
    links: cluster.links.length > 0 ? LINK_FAULTS : [],
    consoles: CONSOLE_FAULTS,
  };
}

/** Appends a final read of every key to the history, which exposes lost writes. */
async function readAll(
  cluster: NodeCluster,
  keys: readonly string[],
  recorder: OperationRecorder,
): Promise<void> {
  using client = cluster.client();
  const decoder = new TextDecoder();
  for (const key of keys) {
    const id = recorder.invoke({ client: 0, kind: "get", key });
    const value = await client.get(key);
    recorder.complete(id, value && decoder.decode(value));
  }
}
