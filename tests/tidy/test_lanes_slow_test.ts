/** A hung test must not block the test run. */
import { assertEquals, assertMatch } from "@std/assert";
import { runJobs } from "../../tools/test_lanes.ts";
import { testOnProcesses } from "../support/registration.ts";
import { TestReport } from "../../tools/test_report.ts";

testOnProcesses("a job that times out is killed and fails, and later jobs still run", async () => {
  const outcomes = await runJobs([
    { name: "hangs", args: ["eval", "setInterval(() => {}, 1000)"], timeoutMs: 200 },
    { name: "exits", args: ["eval", "0"], timeoutMs: 300_000 },
  ], 1);
  assertEquals(outcomes.map(({ ok, failed }) => [ok, failed]), [[false, 1], [true, 0]]);
  assertMatch(outcomes[0]?.failures ?? "", /^timed out after 0.2 s/);
});

testOnProcesses("a job completes even if an orphaned process keeps its output open", async () => {
  const leave = `
    const child = new Deno.Command(Deno.execPath(), { args: ["eval", "setTimeout(() => {}, 900_000)"], detached: true })
      .spawn();
    child.unref();
    console.error(child.pid);
    Deno.exit(1);`;
  const [outcome] = await runJobs(
    [{ name: "leaves a process", args: ["eval", leave], timeoutMs: 300_000 }],
    1,
  );
  Deno.kill(Number(/\d+/.exec(outcome?.failures ?? "")), "SIGKILL"); // throws if it has exited
});

testOnProcesses("a job with failOnSkip fails if its final summary has a skipped test", async () => {
  const args = ["eval", "console.log('ok | 7 passed | 0 failed\\nok | 1 passed | 0 failed | 1 ignored')"];
  const job = { name: "skips", args, timeoutMs: 300_000 };
  const outcomes = await runJobs([job, { ...job, failOnSkip: true }], 1);
  assertEquals(outcomes.map(({ ok, failed }) => [ok, failed]), [[true, 0], [false, 1]]);
  assertMatch(outcomes[1]?.failures ?? "", /has skipped tests/);
});

testOnProcesses("the report names a failed test before its job ends, and omits passed tests", async () => {
  const script = `console.log("good ... ok (1ms)\\nseed 7\\nbad ... FAILED (1ms)\\n\\n ERRORS \\nboom");
    console.log("FAILED | 1 passed | 1 failed");
    Deno.exit(1);`;
  const lines: string[] = [];
  const report = new TestReport(1, { print: (text) => void lines.push(text) });
  await runJobs([{ name: "job", args: ["eval", script], timeoutMs: 300_000 }], 1, report);
  report.printSummary();
  assertEquals([report.ok, lines[0], lines.at(-1)], [false, "FAILED job: bad", "1 passed, 1 failed"]);
  assertMatch(lines[1] ?? "", /^\nFAILED job\nseed 7\n.*boom/s);
});

testOnProcesses("a job fails if Deno.exit(0) cuts its tests short", async () => {
  const path = await Deno.makeTempFile({ suffix: "_test.js" });
  try {
    for (const exit of ["Deno.exit(0)", "Deno.test('exits', { sanitizeExit: false }, () => Deno.exit(0))"]) {
      await Deno.writeTextFile(path, `${exit}; Deno.test("never runs", () => {});`);
      const args = ["test", "--no-config", path];
      const [outcome] = await runJobs([{ name: "exits", args, timeoutMs: 300_000 }], 1);
      assertEquals([outcome?.ok, outcome?.failed], [false, 1], exit);
      assertMatch(outcome?.failures ?? "", /^called Deno.exit/);
    }
  } finally {
    await Deno.remove(path);
  }
});

Deno.test("the report lists the 15 slowest jobs, and background jobs apart from them", () => {
  const lines: string[] = [];
  const report = new TestReport(20, { print: (text) => void lines.push(...text.split("\n")) });
  for (let seconds = 1; seconds <= 20; seconds++) {
    const job = { name: `job-${seconds}`, args: [], timeoutMs: 1, isBackground: seconds === 20 };
    report.onEnd({ job, ok: true, seconds, passed: 1, failed: 0, ignored: 0, output: "", failures: "" });
  }
  report.printSlowest();
  assertEquals(lines.slice(1, 3), ["slowest files and folders:", "   19 s  job-19"]);
  assertEquals(lines.slice(16), ["    5 s  job-5", "in the background, on idle cores:", "   20 s  job-20"]);
});
