/**
 * Leaves one fault in place on a cluster of its own, and measures every node and application that keeps running.
 *
 * Only a process's own CPU time is judged, never latency, so that faults can run side by side on a busy host.
 *
 * @module
 */
import { assert } from "@std/assert";
import { connect } from "../../../src/client/public.ts";
import type { NodeCluster } from "../../support/processes/cluster.ts";
import { programProblem } from "../../support/registration.ts";
import { eventually, sleep, transferLeadership, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { Application, createHttpWorkloads, type Progress } from "./clients.ts";
import type { Deployment } from "./deployment.ts";
import type { Fault } from "./faults.ts";
import {
  AUDIT_LINES_PER_MINUTE,
  fillWatchBuffer,
  findExcess,
  findLeaks,
  MAX_RATES,
  PERIOD_COUNT,
  poolDescriptors,
  sampleNode,
  type Usage,
  type UsageSampler,
  WARM_UP_PERIODS,
} from "./usage.ts";
import { Workload } from "./workload.ts";

const SAMPLE_MS = 1_000;
const PATIENT = { timeoutMs: WAIT_TIMEOUT_MS, attemptTimeoutMs: 5_000 };
/** These activities must survive any fault but wrong credentials, without the application's retry loop. */
const SELF_RESUMING = ["watch", "consume", "lead"];

export interface FaultResult {
  /** The periods of each process, by name. */
  readonly usage: ReadonlyMap<string, readonly Usage[]>;
  /** Each period's fewest descriptors of the running nodes together. */
  readonly nodeDescriptors: readonly number[];
  /** The clients' operations during the fault. */
  readonly succeeded: number;
  readonly failed: number;
  /** From the end of the fault until every client had succeeded again. */
  readonly resumedMs: number;
  /** What the nodes logged last during the fault. */
  readonly lastLines: string;
}

/**
 * Rejects if the fault has no effect, a process exits, or service does not resume.
 *
 * @param onBegun called once the fault is in place
 */
export async function runFault(
  deployment: Deployment,
  fault: Fault,
  durationMs: number,
  onBegun = () => {},
): Promise<FaultResult> {
  await using cluster = deployment.createCluster();
  try {
    return await measureFault(deployment, cluster, fault, durationMs, onBegun);
  } catch (cause) {
    throw new Error([cluster.lastLines(), ...cluster.unexpectedExits].join("\n"), { cause });
  }
}

/** Returns what violates the criteria in `usage.ts`. */
export function findProblems(fault: Fault, { usage, nodeDescriptors }: FaultResult): string[] {
  const auditLines = fault.hasWrongCredentials ? AUDIT_LINES_PER_MINUTE : 0;
  const limits = { ...MAX_RATES, logLinesPerMinute: MAX_RATES.logLinesPerMinute + auditLines };
  return [
    ...findLeaks(usage, nodeDescriptors).map((leak) => `${leak} is not flat`),
    ...[...usage].flatMap(([process, periods]) =>
      findExcess(periods, limits).map((name) => `${process}: ${name} is too high`)
    ),
  ];
}

async function measureFault(
  deployment: Deployment,
  cluster: NodeCluster,
  fault: Fault,
  durationMs: number,
  onBegun: () => void,
): Promise<FaultResult> {
  await using stack = new AsyncDisposableStack();
  const nodeUsage = new Map(cluster.nodes.map((node) => [node, sampleNode(node)]));
  fault.prepare?.(cluster);
  await cluster.startAll();
  await cluster.waitForEqualApplied(WAIT_TIMEOUT_MS);
  const admin = stack.use(await connect({ servers: cluster.servers, ...PATIENT, ...deployment.credentials }));
  if (fault.isWritable) await fillWatchBuffer(admin, cluster.config.watchBufferBytes);
  const clients = stack.use(new Clients(deployment, cluster, fault));
  if (!fault.hasWrongCredentials) await clients.waitForSuccess();
  await transferLeadership(stack.use(cluster.client(PATIENT)), 1);

  clients.resetErrors();
  await fault.begin?.(cluster, admin);
  onBegun();
  const ended = stack.adopt(new AbortController(), (controller) => controller.abort());
  const sustaining = fault.sustain &&
    new Workload("sustain", 7, () => fault.sustain!(admin)).run(1, ended.signal);
  const samplers = new Map<string, UsageSampler>();
  for (const [node, usage] of nodeUsage) {
    if (node.isRunning && !node.isPaused) samplers.set(`node ${node.id}`, usage);
  }
  const nodeSamplers = [...samplers.values()];
  for (const [name, { usage }] of clients.applications) samplers.set(name, usage);
  const operations = clients.count("operations");
  const errors = clients.count("errors");
  const runPeriods = async (count: number) => {
    for (let i = 0; i < count; i++) await runPeriod([...samplers.values()], durationMs / PERIOD_COUNT);
  };
  await runPeriods(WARM_UP_PERIODS);
  const writes = clients.count("operations", "write");
  const failedWrites = clients.count("errors", "write");
  await runPeriods(PERIOD_COUNT - WARM_UP_PERIODS);
  // A few writes can succeed, as when an expired lease frees part of a full quota.
  await eventually(
    `writes to ${fault.isWritable ? "succeed" : "fail"} during the fault`,
    WAIT_TIMEOUT_MS,
    () => {
      const surplus = clients.count("operations", "write") - writes -
        (clients.count("errors", "write") - failedWrites);
      return fault.isWritable ? surplus > 0 : surplus < 0;
    },
  );
  const succeeded = clients.count("operations") - operations;
  const failed = clients.count("errors") - errors;
  const lastLines = cluster.lastLines();

  ended.abort();
  await sustaining;
  await fault.end?.(cluster, admin);
  clients.fixCredentials();
  const endMs = performance.now();
  await clients.waitForSuccess();
  const resumedMs = performance.now() - endMs;
  if (!fault.hasWrongCredentials) clients.assertSelfResumed();
  for (const { id } of cluster.nodes) await cluster.waitUntilFollows(id, WAIT_TIMEOUT_MS);
  assert(cluster.unexpectedExits.length === 0, "a node exited");
  const usage = new Map([...samplers].map(([name, { periods }]) => [name, periods]));
  return { usage, nodeDescriptors: poolDescriptors(nodeSamplers), succeeded, failed, resumedMs, lastLines };
}

async function runPeriod(samplers: readonly UsageSampler[], periodMs: number): Promise<void> {
  const endMs = performance.now() + periodMs;
  do {
    for (const usage of samplers) usage.sample();
    await sleep(Math.max(0, Math.min(SAMPLE_MS, endMs - performance.now())));
  } while (performance.now() < endMs);
  await Promise.all(samplers.map((usage) => usage.endPeriod()));
}

class Clients implements AsyncDisposable {
  readonly applications = new Map<string, Application>();
  readonly #deployment: Deployment;
  readonly #progress: Progress[] = [];
  readonly #running: Promise<void>[] = [];
  readonly #stopped = new AbortController();
  #isFixed = false;

  constructor(deployment: Deployment, cluster: NodeCluster, fault: Fault) {
    this.#deployment = deployment;
    const variants = fault.hasWrongCredentials
      ? deployment.wrongCredentials
      : { Deno: deployment.credentials };
    for (const [name, credentials] of Object.entries(variants)) {
      this.applications.set(`app (${name})`, new Application(deployment, cluster, "Deno", credentials));
      const getCredentials = () => this.#isFixed ? deployment.credentials : credentials;
      for (const workload of createHttpWorkloads(cluster, getCredentials, this.#stopped.signal)) {
        this.#progress.push(workload);
        this.#running.push(workload.run(1 / Object.keys(variants).length, this.#stopped.signal));
      }
    }
    const nodeProblem = fault.usesNode && programProblem("node");
    if (nodeProblem) console.warn(`ignored: the application on Node: ${nodeProblem}`);
    else if (fault.usesNode) {
      this.applications.set(
        "app (Node)",
        new Application(deployment, cluster, "Node", deployment.credentials),
      );
    }
    for (const { progress } of this.applications.values()) this.#progress.push(...progress);
  }

  count(outcome: "operations" | "errors", activity?: string): number {
    return this.#progress.filter(({ name }) => name === (activity ?? name))
      .reduce((sum, progress) => sum + progress[outcome], 0);
  }

  /** On a busy host, an application may need several attempts to connect at first. */
  resetErrors(): void {
    for (const progress of this.#progress) progress.errors = 0;
  }

  fixCredentials(): void {
    this.#isFixed = true;
    for (const application of this.applications.values()) {
      application.setCredentials(this.#deployment.credentials);
    }
  }

  /** Waits until every activity of every client has succeeded again. */
  async waitForSuccess(): Promise<void> {
    const before = this.#progress.map(({ operations }) => operations);
    const findStuck = () => this.#progress.filter(({ operations }, i) => operations === before[i]);
    await eventually("service", WAIT_TIMEOUT_MS, () => findStuck().length === 0).catch(() => {
      const lines = [...this.applications].map(([name, { lastLine }]) => `${name} last printed: ${lastLine}`);
      throw new Error(`no service: ${[...findStuck().map(formatFailure), ...lines].join("\n")}`);
    });
  }

  assertSelfResumed(): void {
    const ended = this.#progress.filter(({ name, errors }) => SELF_RESUMING.includes(name) && errors > 0);
    assert(ended.length === 0, `the library gave up: ${ended.map(formatFailure).join("\n")}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped.abort();
    for (const application of this.applications.values()) await application[Symbol.asyncDispose]();
    await Promise.all(this.#running);
  }
}

function formatFailure({ name, lastError }: Progress): string {
  return `${name} (last error: ${lastError || "none"})`;
}
