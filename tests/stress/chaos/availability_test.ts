/**
 * Short versions of some rows of `deno task stress availability`. The timeout is long enough for a busy host, so
 * they detect a cluster that has stopped serving rather than a slow one.
 *
 * @module
 */
import { assert } from "@std/assert";
import { buildSlowFsync, Disk } from "../../support/processes/slow_disk.ts";
import { ROWS, runRow } from "../availability/rows.ts";
import { run } from "../../../bench/suite/measurement.ts";
import { slowTest } from "../../support/slow.ts";
import { PROGRAM_PATH } from "../../support/processes/program.ts";
import { programProblem } from "../../support/registration.ts";

const TESTED_ROWS = ["leader-2s", "follower-2s", "kill-150ms", "rtt-150ms"];

/** Why fsyncs cannot be delayed on this host, if they cannot. */
async function prepareDisks(folder: string): Promise<string | undefined> {
  const problem = Deno.build.os === "linux" ? programProblem("cc") : "needs Linux";
  if (problem !== undefined) return problem;
  await buildSlowFsync(folder);
  const [command = "", ...args] = new Disk(folder).wrapper;
  return await run(command, [...args, "true"]).then(() => undefined, () => "needs seccomp notifications");
}

slowTest("a cluster keeps serving on slow disks and slow links", async (context) => {
  using stack = new DisposableStack();
  const folder = stack.adopt(Deno.makeTempDirSync(), (path) => Deno.removeSync(path, { recursive: true }));
  const problem = await prepareDisks(folder);
  for (const name of TESTED_ROWS) {
    await context.step({
      name: problem === undefined ? name : `${name} (skipped: ${problem})`,
      ignore: problem !== undefined,
      async fn() {
        const options = { program: PROGRAM_PATH, folder, faultMs: 3_000, timeoutMs: 20_000 };
        const { ok, text, details, logs } = await runRow(ROWS[name]!, "drafty", options);
        assert(ok, [text, ...details, logs].join("\n"));
      },
    });
  }
});
