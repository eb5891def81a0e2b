/**
 * A worker for `pipeline_example_test.ts`: `pipeline_worker.ts SERVERS [STEP]`. It dies in that step.
 *
 * The fourth call of the topic "failing" fails, and that of "slow" runs until it is aborted.
 */
import { once } from "node:events";
import { work } from "../../examples/pipeline/pipeline.ts";
import { createClient, NonRetryableError } from "../../src/client/mod.ts";

const [servers = "", fatalStep] = Deno.args;
const client = createClient(servers, { timeoutMs: 60_000 });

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
    async call(question, { tenant, signal }) {
      if (question.endsWith(" 5")) enter("call");
      if (question === "failing 3") throw new NonRetryableError("no such page");
      if (question === "slow 3") {
        await Promise.all([once(signal, "abort"), client.put(`started/${tenant}`, "")]);
        await client.put(`aborted/${tenant}`, "");
      }
      return question.toUpperCase();
    },
    summarize(answers) {
      enter("summarize");
      return answers.join();
    },
  },
  { claimTtlMs: 1_500 },
);
