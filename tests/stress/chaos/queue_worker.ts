/**
 * A consumer process for `queues.ts`. It appends the id of each message that it handles to a file.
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
}

const [servers = "", path = ""] = Deno.args;
const log = Deno.openSync(path, { append: true });
const client = await connect(servers, { timeoutMs: 60_000 });
await client.queue<Job>("jobs").listen(async ({ id, isPoison, failures }, { attempt }) => {
  await sleep(id % 20);
  if (isPoison) throw new Error("poison message");
  if (attempt <= failures) throw new Error("planned failure");
  log.writeSync(new Uint8Array(Uint32Array.of(id).buffer));
}, { concurrency: 100, claimTtlMs: 2_000, onError: () => {} });
