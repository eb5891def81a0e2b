/**
 * A worker for `job_recipes_test.ts` that runs both recipes: `job_worker.ts SERVERS POSTS EDITS [crash]`.
 *
 * With `crash`, it enqueues the edits first, and then dies while it holds a post's lock and has committed an
 * order whose job is not completed.
 */
import { createClient, type Job } from "../../src/client/mod.ts";
import { Queue } from "../../src/client/store/queue.ts";
import { listenForEdits, listenForOrders } from "../support/client/job_recipes.ts";
import { sleep } from "../support/waiting.ts";

const [servers = "", postCount, editCount, mode] = Deno.args;
const client = createClient(servers, { timeoutMs: 30_000 });
const hasCommittedOrder = Promise.withResolvers<void>();
const hasEnqueued = Promise.withResolvers<void>();
const forever = new Promise(() => {});

// The recipe has no hook between its commit and the completion of the job, where a repeated effect starts.
const { listen } = Queue.prototype;
Queue.prototype.listen = function (handler) {
  const failAfterOrder = async (message: unknown, job: Job) => {
    await handler(message, job);
    if (this.name !== "orders") return;
    hasCommittedOrder.resolve();
    if (mode === "crash") await forever;
    if (job.attempt === 1) throw new Error("planned failure");
  };
  return listen.call(this, failAfterOrder, { onError: (error) => console.log(`${error}`) });
};

const failedPosts = new Set<string | undefined>();
const [listening, enqueueEdit] = listenForEdits(client, async (post, edit) => {
  if (mode === "crash" && edit === 1) {
    await Promise.all([hasCommittedOrder.promise, hasEnqueued.promise]);
    Deno.kill(Deno.pid, "SIGKILL");
  }
  await sleep(5 + 45 * Math.random());
  if (edit === 2 && !failedPosts.has(post?.keyText)) {
    failedPosts.add(post?.keyText);
    throw new Error("planned failure");
  }
  return [...post?.json() ?? [], edit];
});

if (mode === "crash") {
  for (let edit = 0; edit < Number(editCount); edit++) {
    await Promise.all(Array.from({ length: Number(postCount) }, (_, postId) => enqueueEdit(postId, edit)));
  }
  hasEnqueued.resolve();
}
await Promise.all([listening, listenForOrders(client, (order) => order)]);
