import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { setImmediate } from "node:timers/promises";
import { createClient, TimeoutError } from "../../../src/client/mod.ts";
import { FailureLog, RetryReporter } from "../../../src/client/store/retry_reporter.ts";
import { FakeTime } from "../../support/client/fake_time.ts";

/** A host whose every connection attempt fails with `cause`. */
class CutOffHost extends FakeTime {
  cause = "connection refused";
  readonly lines: string[] = [];
  warn = (line: string) => void this.lines.push(line);
  override connect = () => Promise.reject(new Error(this.cause));

  async wait(seconds: number): Promise<void> {
    for (let step = 0; step < 4 * seconds; step++) {
      this.advance(250);
      await setImmediate();
    }
  }
}

/** Runs a worker that prints and one with `onStatus`, and passes what each has reported so far. */
async function withWorkers(test: (host: CutOffHost, reports: string[][]) => Promise<void>): Promise<void> {
  const host = new CutOffHost();
  const client = createClient("a,b,c", { platform: host });
  const statuses: string[] = [];
  const workers = Promise.all([
    client.queue("mail").listen(() => {}),
    client.queue("quiet").listen(() => {}, { onStatus: ({ error }) => statuses.push(`${error?.message}`) }),
  ]);
  await test(host, [host.lines, statuses]);
  await client.close();
  await host.wait(1);
  await workers;
}

Deno.test("a changed cause is reported within seconds, and only once", () =>
  withWorkers(async (host, reports) => {
    for (const cause of ["connection refused", "untrusted certificate", "connection refused"]) {
      host.cause = cause;
      await host.wait(7);
      for (const report of reports) assertStringIncludes(report.shift() ?? "", cause);
      await host.wait(15);
      assertEquals(reports, [[], []]);
    }
  }));

Deno.test("causes that alternate are each reported once a minute, and do not delay a new one", () =>
  withWorkers(async (host, reports) => {
    for (let turn = 0; turn < 36; turn++) {
      if (turn === 24) reports.forEach((report) => report.length = 0);
      host.cause = turn % 2 === 0 ? "connection refused" : `reset after ${turn} ms`;
      await host.wait(5);
    }
    for (const report of reports) assert(report.length <= 2, report.join("\n"));
    host.cause = "untrusted certificate";
    await host.wait(7);
    for (const report of reports) assertMatch(report.at(-1) ?? "", /certificate/);
  }));

function createReporters(host: CutOffHost, ...labels: string[]): RetryReporter[] {
  const client = { describeWait: () => "no response yet", recentFailures: () => undefined };
  const context = { platform: host, log: new FailureLog(host), client };
  return labels.map((label) => new RetryReporter(context, label, undefined));
}

Deno.test("calls that fail together share a line, and the recovery names the same call", async () => {
  const host = new CutOffHost();
  const reporters = createReporters(host, 'listen("long")', 'listen("jobs")');
  for (const reporter of reporters) reporter.waiting();
  await host.wait(2);
  for (const reporter of reporters) reporter.failed(new TimeoutError(`${reporter.label} failed`));
  await host.wait(4);
  for (const reporter of reporters) reporter.succeeded();
  assertEquals(host.lines, [
    'drafty: listen("long") has been retrying for 5 s: listen("long") failed',
    'drafty: listen("long") works again',
  ]);
});

Deno.test("an old error is not the current cause, and watches recover with the last of them", async () => {
  const host = new CutOffHost();
  const reporters = createReporters(host, "watch()", "watch()");
  for (const reporter of reporters) reporter.failed(new TimeoutError("connection closed"));
  await host.wait(12);
  for (const reporter of reporters) {
    assertMatch(host.lines.at(-1) ?? "", / s \(along with 1 other call\): .*no response yet/);
    reporter.succeeded();
  }
  assertEquals(host.lines.at(-1), "drafty: watch() works again");
});

Deno.test("a call that keeps failing is printed after the one that stood for it recovers", async () => {
  const host = new CutOffHost();
  const reporters = createReporters(host, 'listen("a")', 'listen("b")');
  for (const reporter of reporters) reporter.waiting();
  await host.wait(6);
  reporters[0]!.succeeded();
  await host.wait(12);
  assertMatch(host.lines.at(-1) ?? "", /listen\("b"\) has been retrying/);
});
