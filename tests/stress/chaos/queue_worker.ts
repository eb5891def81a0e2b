/**
 * A consumer process for `queues.ts`. It appends the id of each message that it handles to a file. Some
 * jobs also write to the store, with their claim as the fence, and are completed by a transaction.
 *
 * @module
 */
import { connect } from "../../../src/client/public.ts";
import { sleep } from "../../support/waiting.ts";

export interface Job {
  readonly id: number;
  readonly isPoison: boolean;
  /** How many of its attempts fail before one succeeds. */
  readonly failures: number;
  /** Whether a transaction completes it, and adds one to its key under `effects/`. */
  readonly hasEffect: boolean;
}

const [servers = "", path = ""] = Deno.args;
const log = Deno.openSync(path, { append: true });
const client = await connect(servers, { timeoutMs: 60_000 });
const countPending = async (keys: string[]) =>
  (await client.getOutcomes(keys)).filter(({ state }) => state === "pending").length;
void client.queue<string[]>("joins").listen(countPending, { claimTtlMs: 2_000, onError: () => {} });
await client.queue<Job>("jobs").listen(async ({ id, isPoison, failures, hasEffect }, job) => {
  await sleep(id % 20);
  if (isPoison) throw new Error("poison message");
  if (job.attempt <= failures) throw new Error("planned failure");
  log.writeSync(new Uint8Array(Uint32Array.of(id).buffer));
  if (!hasEffect) return id;
  await client.put(`progress/${id}`, "started", { fence: job });
  await client.atomic().sum(`effects/${id}`, 1n).delete(`progress/${id}`).complete(job, id).commit();
}, { concurrency: 100, claimTtlMs: 2_000, onError: () => {} });
