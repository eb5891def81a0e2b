/**
 * Jobs in every state, which a release stores before the upgrade and nothing touches during it.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import type { Client } from "../../../src/client/public.ts";
import { eventually } from "../../support/waiting.ts";
import { TIMEOUT_MS } from "./workload.ts";

const QUEUE = "waiting";
const STATES = ["ready", "delayed", "claimed", "failed"] as const;

/** Leaves one job in each state, whose message is the state's name. Dispose of the result to end the claim. */
export async function storeWaitingJobs(client: Client): Promise<AsyncDisposable> {
  const queue = client.queue<string>(QUEUE);
  const stop = new AbortController();
  const claimEnded = Promise.withResolvers<void>();
  await queue.enqueue("failed", { backoffScheduleMs: [] });
  await queue.enqueue("claimed");
  const worker = queue.listen(
    (message) => message === "failed" ? Promise.reject(new Error("on purpose")) : claimEnded.promise,
    { concurrency: 1, claimTtlMs: TIMEOUT_MS, signal: stop.signal, onError: () => {} },
  );
  await eventually("a failed and a claimed job", TIMEOUT_MS, async () => {
    const { failed, claimed, ready } = await queue.stats();
    return failed === 1 && claimed === 1 && ready === 0;
  });
  await queue.enqueue("ready");
  await queue.enqueue("delayed", { delayMs: 86_400_000 });
  return {
    async [Symbol.asyncDispose]() {
      stop.abort();
      claimEnded.resolve();
      await worker;
    },
  };
}

/** @param isClaimHeld false in a restored store, where the claim may have lapsed */
export async function verifyWaitingJobs(client: Client, { isClaimHeld = true } = {}): Promise<void> {
  const list = (state: typeof STATES[number]) =>
    Array.fromAsync(client.queue(QUEUE).list(state), ({ message }) => message);
  const found = await Promise.all(STATES.map(list));
  if (isClaimHeld) assertEquals(found, STATES.map((state) => [state]));
  else assertEquals(new Set(found.flat()), new Set(STATES));
}
