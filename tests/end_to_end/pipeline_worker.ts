/**
 * A worker for `pipeline_example_test.ts`: `pipeline_worker.ts SERVERS STEP`. It dies in that step.
 *
 * If it survives the sixth call, it puts that off once, as after an HTTP 429. Two crashes have made the call a
 * suspect, and a process never runs two suspects together, so a handler that waited for it would deadlock.
 */
import { work } from "../../examples/pipeline/pipeline.ts";
import { createClient, RetryLaterError } from "../../src/client/mod.ts";

const [servers = "", fatalStep] = Deno.args;
const client = createClient(servers, { timeoutMs: 60_000 }).database("crashes");

function enter(step: string): void {
  if (step === fatalStep) Deno.kill(Deno.pid, "SIGKILL");
}

await work(
  client,
  {
    plan(topic) {
      enter("plan");
      return Array.from({ length: 10 }, (_, index) => `${topic} ${index}`);
    },
    async call(question) {
      if (question.endsWith(" 5")) {
        enter("call");
        if (await client.increment("tries") === 1) throw new RetryLaterError({ delayMs: 100 });
      }
      return question.toUpperCase();
    },
    summarize(answers) {
      enter("summarize");
      return answers.join();
    },
  },
  { claimTtlMs: 700 },
);
