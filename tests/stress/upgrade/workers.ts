/**
 * Workers that bring jobs into a state, and that show in which order they then run.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { setTimeout as delay } from "node:timers/promises";
import type { Job, Queue } from "../../../src/client/public.ts";
import { eventually } from "../../support/waiting.ts";
import { TIMEOUT_MS } from "./workload.ts";

const UNEXPECTED_JOB_WAIT_MS = 1_000;

/** A worker that claims and settles jobs step by step, over the JSON API. */
export class JsonWorker {
  readonly #url: string;

  constructor(httpUrl: string, queue: string) {
    this.#url = `${httpUrl}/v1/queues/${queue}`;
  }

  /** Claims the next job, and returns its receipt. */
  async claim(): Promise<string> {
    return (await this.#post("claim", { ttl_ms: TIMEOUT_MS })).message.receipt;
  }

  /** Claims jobs until none can start. Waits long for the expected ones, and briefly for any more. */
  async claimAll(expectedCount: number): Promise<{ receipt: string; tenant: string | null }[]> {
    const wait = expectedCount > 0 ? {} : { wait_ms: UNEXPECTED_JOB_WAIT_MS };
    const { message } = await this.#post("claim", { ttl_ms: 10 * TIMEOUT_MS, ...wait });
    return message === null ? [] : [message, ...await this.claimAll(expectedCount - 1)];
  }

  async settle(
    action: "acknowledge" | "extend" | "fail" | "postpone",
    receipt: string,
    fields = {},
  ): Promise<void> {
    await this.#post(action, { receipt, ...fields });
  }

  async #post(action: string, body: object) {
    const response = await fetch(`${this.#url}/${action}`, { method: "POST", body: JSON.stringify(body) });
    const text = await response.text();
    assertEquals(response.status, 200, `${action}: ${text}`);
    return JSON.parse(text);
  }
}

/**
 * Runs a queue's jobs until it is empty. Returns their messages by group, in the order in which they started.
 *
 * @param onOverlap gets the running jobs, newest last, when one starts beside others. It may throw.
 */
export async function drain(
  queue: Queue<string>,
  onOverlap: (jobs: readonly Job<string>[]) => void = () => {},
): Promise<Record<string, string[]>> {
  const starts: Record<string, string[]> = {};
  const running = new Set<Job<string>>();
  const errors: unknown[] = [];
  const stop = new AbortController();
  const worker = queue.listen(async (message, job) => {
    (starts[job.group ?? "none"] ??= []).push(message);
    if (running.add(job).size > 1) onOverlap([...running]);
    await delay(20);
    running.delete(job);
  }, {
    concurrency: 10,
    claimTtlMs: TIMEOUT_MS,
    signal: stop.signal,
    onError: (error) => errors.push(error),
  });
  try {
    await eventually(`queue ${queue.name} to drain`, TIMEOUT_MS, async () => {
      const { ready, delayed, claimed, failed } = await queue.stats();
      return ready + delayed + claimed + failed === 0 || errors.length > 0;
    });
  } finally {
    stop.abort();
    await worker;
  }
  assertEquals(errors, []);
  return starts;
}

/** Claims every ready job, and lets the claims lapse. */
export async function lapseAll(queue: Queue<string>, worker: JsonWorker): Promise<void> {
  const { ready } = await queue.stats();
  const receipts = await Array.fromAsync({ length: ready }, () => worker.claim());
  for (const receipt of receipts) await worker.settle("extend", receipt, { ttl_ms: 100 });
  await eventually("the claims to lapse", TIMEOUT_MS, async () => (await queue.stats()).ready === ready);
}
