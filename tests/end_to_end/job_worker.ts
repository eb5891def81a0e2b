/**
 * A worker for `job_recipes_test.ts` that runs the queue guide's recipe: `job_worker.ts SERVERS [crash]`.
 *
 * With `crash`, it dies as soon as it has committed an order.
 */
import GUIDE from "../../docs/guides/jobs.md" with { type: "text" };
import { createClient, type Job } from "../../src/client/mod.ts";
import { Queue } from "../../src/client/store/queue.ts";
import { sleep } from "../support/waiting.ts";

const [servers = "", mode] = Deno.args;

// The recipe has no hook between its commit and the end of its handler, where a failure could repeat an effect.
const { listen } = Queue.prototype;
Queue.prototype.listen = function (handler) {
  const failAfterOrder = async (message: unknown, job: Job) => {
    await handler(message, job);
    if (mode === "crash") Deno.kill(Deno.pid, "SIGKILL");
    if (job.attempt === 1) throw new Error("planned failure");
  };
  return listen.call(this, failAfterOrder, { onError: (error) => console.log(`${error}`) });
};

const [, recipe] = /## An effect that happens once\n[^]*?```js ignore\n([^]*?)```/.exec(GUIDE)!;
await new Function("client", "computeTotal", `return (async () => { ${recipe} })()`)(
  createClient(servers, { timeoutMs: 30_000 }),
  (order: number) => sleep(100).then(() => order),
);
