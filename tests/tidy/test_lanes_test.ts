/** No test can hold up the run of all tests. */
import { assertEquals, assertMatch } from "@std/assert";
import { runJobs } from "../../tools/test_lanes.ts";
import { testOnProcesses } from "../chaos/registration.ts";

testOnProcesses("a job that does not end is killed and has failed, and the others run", async () => {
  const outcomes = await runJobs([
    { name: "waits for ever", args: ["eval", "setInterval(() => {}, 1000)"], limitMs: 200 },
    { name: "ends", args: ["eval", "0"], limitMs: 300_000 },
  ], 1);
  assertEquals(outcomes.map(({ isGood, failed }) => [isGood, failed]), [[false, 1], [true, 0]]);
  assertMatch(outcomes[0]?.failures ?? "", /^did not end within 0.2 s/);
});

testOnProcesses("a job has ended, though a process that it left behind keeps its output open", async () => {
  const leave = `
    const child = new Deno.Command(Deno.execPath(), { args: ["eval", "setTimeout(() => {}, 900_000)"], detached: true })
      .spawn();
    child.unref();
    console.error(child.pid);
    Deno.exit(1);`;
  const [outcome] = await runJobs([{ name: "leaves a process", args: ["eval", leave], limitMs: 300_000 }], 1);
  Deno.kill(Number(/\d+/.exec(outcome?.failures ?? "")), "SIGKILL"); // throws unless it still runs
});

testOnProcesses("a job that may not skip has failed if its last line counts a skipped test", async () => {
  const args = ["eval", "console.log('ok | 7 passed | 0 failed\\nok | 1 passed | 0 failed | 1 ignored')"];
  const job = { name: "skips", args, limitMs: 300_000 };
  const outcomes = await runJobs([job, { ...job, mayNotSkip: true }], 1);
  assertEquals(outcomes.map(({ isGood, failed }) => [isGood, failed]), [[true, 0], [false, 1]]);
  assertMatch(outcomes[1]?.failures ?? "", /has skipped tests/);
});
