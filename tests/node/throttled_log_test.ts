import { assertEquals, assertMatch } from "@std/assert";
import { pauseSync } from "../../src/cli/terminal/pause.ts";
import { TroubleLog } from "../../src/node/throttled_log.ts";
import { lineLog } from "../../src/platform/deno/line_log.ts";
import { until } from "./loopback.ts";
import { goldenFile } from "../../tools/golden.ts";
import goldenText from "./testdata/throttled_log.golden" with { type: "text" };

const golden = goldenFile(import.meta, goldenText);

const decoder = new TextDecoder();
const STAMP_LENGTH = "2026-01-01T00:00:00.000Z ".length;

/** A reader of the log that can be stopped, and that takes `most` bytes at a time. */
class Reader {
  text = "";
  most = Infinity;
  #go: (() => void) | undefined;
  #stopped: Promise<void> | undefined;

  stop(): void {
    this.#stopped = new Promise((resolve) => this.#go = resolve);
  }

  goOn(): void {
    this.#stopped = undefined;
    this.#go?.();
  }

  async write(bytes: Uint8Array): Promise<number> {
    await this.#stopped;
    const taken = bytes.slice(0, Math.min(bytes.length, this.most));
    this.text += decoder.decode(taken);
    return taken.length;
  }

  get lines(): string[] {
    return this.text.split("\n").slice(0, -1);
  }
}

Deno.test("lineLog() writes each line whole and in order, with its date and time in UTC", async () => {
  const reader = new Reader();
  reader.most = 7;
  const log = lineLog(reader);
  for (let i = 0; i < 20; i++) log(`line ${i}`);
  await until(() => reader.lines.length === 20, "all lines are written");
  assertMatch(reader.lines[0] ?? "", /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z line 0$/);
  assertEquals(
    reader.lines.map((line) => line.slice(STAMP_LENGTH)),
    Array.from({ length: 20 }, (_, i) => `line ${i}`),
  );
});

Deno.test("lineLog() knows a reader that has stopped, and does not take a long turn for one", async () => {
  const reader = new Reader();
  const log = lineLog(reader);
  reader.stop();
  log("a line");
  pauseSync(300);
  assertEquals(log.state(), "writing");
  await until(() => log.state() === "stalled", "the write has stalled");
  reader.goOn();
  await until(() => log.state() === "idle", "the line is written");
});

Deno.test("lineLog() waits for nobody: it keeps a bounded number of lines and counts what it drops", async () => {
  const reader = new Reader();
  reader.stop();
  const log = lineLog(reader);
  log("first"); // this one is being written
  await Promise.resolve();
  for (let i = 0; i < 10_000; i++) log(`line ${i}`);
  reader.goOn();
  await until(() => reader.text.includes("dropped"), "it says what was dropped");
  assertEquals(reader.lines.length, 1 + 4_096 + 1);
  golden("dropped", reader.lines.at(-1)!.slice(STAMP_LENGTH));
  log("and on");
  await until(() => reader.text.endsWith("and on\n"), "it goes on afterwards");
});

for (const count of [4_095, 4_096, 4_097, 9_000]) {
  Deno.test(`lineLog() keeps the first 4,096 of ${count} lines for a reader that comes late, in their order`, async () => {
    const reader = new Reader();
    reader.stop();
    const log = lineLog(reader);
    log("first"); // this one is being written
    await Promise.resolve();
    for (let i = 0; i < count; i++) log(`line ${i}`);
    reader.goOn();
    const kept = Math.min(count, 4_096);
    const expected = ["first", ...Array.from({ length: kept }, (_, i) => `line ${i}`)];
    const lineCount = expected.length + (kept < count ? 1 : 0);
    await until(() => reader.lines.length >= lineCount, "all lines are written");
    const lines = reader.lines.map((line) => line.slice(STAMP_LENGTH));
    if (kept < count) assertMatch(lines.pop()!, new RegExp(`\\b${count - kept}\\b`));
    assertEquals(lines, expected);
  });
}

Deno.test("lineLog() goes on without a reader that is gone", async () => {
  let tries = 0;
  const log = lineLog({
    write: () => {
      tries++;
      return Promise.reject(new Deno.errors.BrokenPipe("Broken pipe (os error 32)"));
    },
  });
  log("one");
  await until(() => tries === 1, "it tries");
  await Promise.resolve();
  log("two");
  await until(() => tries === 2, "it tries again");
});

Deno.test("lineLog().written() waits for the last line, and not for a reader that has stopped", async () => {
  const reader = new Reader();
  const log = lineLog(reader);
  await log.written(10_000); // there is nothing to wait for
  log("the last");
  await log.written(10_000);
  assertEquals(reader.lines.length, 1);
  reader.stop();
  log("never read");
  await log.written(1);
  assertEquals(reader.lines.length, 1);
  reader.goOn();
});

Deno.test("lineLog() keeps what others sent on one line, without control characters", async () => {
  const reader = new Reader();
  lineLog(reader)('message of cluster "a\n03:00:00.000 node 1 goes to leader\x1b[2J"');
  await until(() => reader.lines.length > 0, "it is written");
  assertEquals(reader.lines.length, 1);
  assertEquals(
    reader.lines[0]?.slice(STAMP_LENGTH),
    'message of cluster "a\\u000a03:00:00.000 node 1 goes to leader\\u001b[2J"',
  );
});

Deno.test("TroubleLog.say() says the first of a kind and then counts, once per interval and kind", () => {
  const lines: string[] = [];
  let nowMs = 0;
  const trouble = new TroubleLog((line) => lines.push(line), () => nowMs, 1_000);
  for (nowMs = 0; nowMs < 3_000; nowMs++) {
    trouble.say("flood", `flood ${nowMs}`);
    if (nowMs === 500) trouble.say("other", "other");
  }
  golden("flood", lines);
});

Deno.test("TroubleLog.say() remembers a bounded number of kinds: they may name whoever claims to be a node", () => {
  const lines: string[] = [];
  let nowMs = 0;
  const trouble = new TroubleLog((line) => lines.push(line), () => nowMs, 1_000);
  for (let count = 0; count < 3_000; count++) trouble.say(`vote of ${count % 300}`, `${count}`);
  assertEquals(lines.length, 256 + 1, "the rest count as one kind");
  lines.length = 0;
  nowMs = 1_000;
  for (const kind of ["new", "newer"]) trouble.say(kind, kind);
  trouble.say("vote of 200", "still known");
  trouble.say("vote of 1", "forgotten");
  golden("evicted-kind", lines);
});
