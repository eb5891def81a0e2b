/** `deno task sim --jobs` and its child processes. */
import { assertEquals } from "@std/assert";
import { processTree } from "../../src/cli/commands/lock/process_tree.ts";
import { permitted } from "../support/cli/capture.ts";
import { until } from "../support/loopback.ts";
import { goldenFile } from "../support/golden.ts";
import { runSim, simCommand } from "./command_line.ts";
import expected from "./testdata/sim_jobs_slow.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("run", "read");
const TIMEOUT_MS = 60_000;

Deno.test({
  name: named("deno task sim --jobs produces the same totals as a single process"),
  ignore: !isAllowed,
  fn: async () => {
    for (const faults of [[], ["--storm"]]) {
      // These seeds have short runs, which matters in processes that have not yet compiled the simulator.
      const options = ["--seed", "9", "--seeds", "3", "--json", ...faults];
      const { stdout } = await simCommand(...options, "--jobs", "2").output();
      const shared = JSON.parse(new TextDecoder().decode(stdout));
      const alone = JSON.parse((await runSim(...options)).out);
      assertEquals({ ...shared, wall_ms: 0 }, { ...alone, wall_ms: 0 });
    }
  },
});

Deno.test({
  name: named("deno task sim --jobs stops its child processes on SIGINT"),
  ignore: !isAllowed,
  fn: async () => {
    await using parent = simCommand("--seeds", "100000", "--jobs", "2").spawn();
    let all: number[] = [];
    const poll = setInterval(async () => all = await processTree(parent.pid), 100);
    try {
      await until(() => all.length === 3, "all processes are running", TIMEOUT_MS);
    } finally {
      clearInterval(poll);
    }
    parent.kill("SIGINT");
    assertEquals((await parent.status).code, 130);
    await until(() => !all.some(isRunning), "all processes have exited", TIMEOUT_MS);
  },
});

Deno.test("deno task sim --jobs is rejected with --bug and --scenario", async () => {
  for (const options of [["--bug", "votes-twice"], ["--scenario", "figure-8"]]) {
    const { exitCode, err } = await runSim("--jobs", "2", ...options);
    assertEquals(exitCode, 2);
    golden(`jobs${options[0]}`, err);
  }
});

Deno.test("the error for --jobs with --bug does not suggest --seeds", async () => {
  const { exitCode, err } = await runSim("--jobs", "2", "--bug", "votes-twice", "--seeds", "10");
  assertEquals(exitCode, 2);
  golden("jobs-with-bug-and-seeds", err);
});

function isRunning(pid: number): boolean {
  try {
    Deno.kill(pid, "SIGCONT"); // no effect on a running process
    return true;
  } catch {
    return false;
  }
}
