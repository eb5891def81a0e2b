/** The sentences that say why a job waits. */
import type { JobWait } from "../../src/calls/mod.ts";
import { QUEUE_STATES } from "../../src/encodings/mod.ts";
import { formatWait } from "../../src/formats/job_waits.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/job_waits.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);
const JOB = { tenant: "acme", group: "account-7" };
const WAITS: Record<JobWait["reason"], readonly object[]> = {
  delay: [{}],
  retry: [{}],
  outcomes: [0, 1, 3, 5].map((length) => ({ keys: Array.from({ length }, (_, at) => `runs/${at}`) })),
  pause: [{ scope: "queue" }, { scope: "tenant", until: new Date(0) }],
  concurrency: [{ scope: "queue" }, { scope: "tenant" }, { scope: "group" }],
  rateLimit: [{ scope: "queue" }, { scope: "tenant" }],
  group: QUEUE_STATES.map((state) => ({ ahead: { id: "000000000000002a0000", state } })),
  suspect: [{}],
  worker: [{}],
  turn: [{}],
  isolation: [{}],
};

Deno.test("every reason has a sentence that names its cause", () => {
  for (const [reason, details] of Object.entries(WAITS)) {
    golden(reason, details.map((each) => formatWait("", { reason, ...each } as JobWait, JOB)));
  }
  golden("tuple keys", formatWait("shop", { reason: "outcomes", keys: [["runs", "a"], ["runs", 7]] }, JOB));
});
