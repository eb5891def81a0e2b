/** A worker for `schedules_example_test.ts` to kill: `schedules_worker.ts SERVERS`. */
import { Schedules } from "../../examples/schedules/schedules.ts";
import { createClient } from "../../src/client/mod.ts";

await new Schedules(createClient(Deno.args[0]!, { timeoutMs: 60_000 }).database("crashes"), "runs").work();
