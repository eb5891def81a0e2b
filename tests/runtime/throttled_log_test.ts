import { assertEquals, assertMatch } from "@std/assert";
import { pauseSync } from "../../src/cli/terminal/pause.ts";
import { ThrottledLog } from "../../src/runtime/mod.ts";
import { createLineLog } from "../../src/platform/line_log.ts";
import { until } from "../support/loopback.ts";
import { goldenFile } from "../support/golden.ts";
import goldenText from "./testdata/throttled_log.golden" with { type: "text" };

const golden = goldenFile(import.meta, goldenText);

const decoder = new TextDecoder();
const STAMP_LENGTH = "2026-01-01T00:00:00.000Z ".length;

/** A log sink that can be paused, and accepts up to `maxBytes` per write. */
class Reader {
  text = "";
  maxBytes = Infinity;
  #onResume: (() => void) | undefined;
  #stopped: Promise<void> | undefined;

  stop(): void {
    this.#stopped = new Promise((resolve) => this.#onResume = resolve);
  }

  resume(): void {
    this.#stopped = undefined;
    this.#onResume?.();
  }

  async write(bytes: Uint8Array): Promise<number> {
    await this.#stopped;
    const taken = bytes.slice(0, Math.min(bytes.length, this.maxBytes));
    this.text += decoder.decode(taken);
    return taken.length;
  }

  get lines(): string[] {
    return this.text.split("\n").slice(0, -1);
  }
}

Deno.test("createLineLog() writes complete lines in order, with UTC timestamps", async () => {
  const reader = new Reader();
  reader.maxBytes = 7;
  const log = createLineLog(reader);
  for (let i = 0; i < 20; i++) log(`line ${i}`);
  await until(() => reader.lines.length === 20, "all lines are written");
  assertMatch(reader.lines[0] ?? "", /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z line 0$/);
  assertEquals(
    reader.lines.map((line) => line.slice(STAMP_LENGTH)),
    Array.from({ length: 20 }, (_, i) => `line ${i}`),
  );
});

Deno.test("createLineLog() distinguishes a stalled reader from a blocked event loop", async () => {
  const reader = new Reader();
  const log = createLineLog(reader);
  reader.stop();
  log("a line");
  pauseSync(300);
  assertEquals(log.state(), "writing");
  await until(() => log.state() === "stalled", "the write has stalled");
  reader.resume();
  await until(() => log.state() === "idle", "the line is written");
});

Deno.test("createLineLog() never blocks: it buffers a bounded number of lines and counts the dropped ones", async () => {
  const reader = new Reader();
  reader.stop();
  const log = createLineLog(reader);
  log("first"); // in flight, so not buffered
  await Promise.resolve();
  for (let i = 0; i < 10_000; i++) log(`line ${i}`);
  reader.resume();
  await until(() => reader.text.includes("dropped"), "the dropped count is logged");
  assertEquals(reader.lines.length, 1 + 4_096 + 1);
  golden("dropped", reader.lines.at(-1)!.slice(STAMP_LENGTH));
  log("resumed");
  await until(() => reader.text.endsWith("resumed\n"), "logging resumes");
});

for (const count of [4_095, 4_096, 4_097, 9_000]) {
  Deno.test(`createLineLog() buffers up to 4,096 of ${count} lines in order for a stalled reader`, async () => {
    const reader = new Reader();
    reader.stop();
    const log = createLineLog(reader);
    log("first"); // in flight, so not buffered
    await Promise.resolve();
    for (let i = 0; i < count; i++) log(`line ${i}`);
    reader.resume();
    const kept = Math.min(count, 4_096);
    const expected = ["first", ...Array.from({ length: kept }, (_, i) => `line ${i}`)];
    const lineCount = expected.length + (kept < count ? 1 : 0);
    await until(() => reader.lines.length >= lineCount, "all lines are written");
    const lines = reader.lines.map((line) => line.slice(STAMP_LENGTH));
    if (kept < count) assertMatch(lines.pop()!, new RegExp(`\\b${count - kept}\\b`));
    assertEquals(lines, expected);
  });
}

Deno.test("createLineLog() survives a broken pipe", async () => {
  let tries = 0;
  const log = createLineLog({
    write: () => {
      tries++;
      return Promise.reject(new Deno.errors.BrokenPipe("Broken pipe (os error 32)"));
    },
  });
  log("one");
  await until(() => tries === 1, "the first write");
  await Promise.resolve();
  log("two");
  await until(() => tries === 2, "the second write");
});

Deno.test("createLineLog().flush() waits for the last line, but times out on a stalled reader", async () => {
  const reader = new Reader();
  const log = createLineLog(reader);
  await log.flush(10_000); // resolves immediately
  log("the last");
  await log.flush(10_000);
  assertEquals(reader.lines.length, 1);
  reader.stop();
  log("never read");
  await log.flush(1);
  assertEquals(reader.lines.length, 1);
  reader.resume();
});

Deno.test("createLineLog() escapes control characters to prevent log injection", async () => {
  const reader = new Reader();
  createLineLog(reader)('message of cluster "a\n03:00:00.000 node 1 became leader\x1b[2J"');
  await until(() => reader.lines.length > 0, "the line is written");
  assertEquals(reader.lines.length, 1);
  assertEquals(
    reader.lines[0]?.slice(STAMP_LENGTH),
    'message of cluster "a\\u000a03:00:00.000 node 1 became leader\\u001b[2J"',
  );
});

Deno.test("ThrottledLog.warn() logs once per interval and kind, with the suppressed count", () => {
  const lines: string[] = [];
  let nowMs = 0;
  const log = new ThrottledLog((line) => lines.push(line), () => nowMs, 1_000);
  for (nowMs = 0; nowMs < 3_000; nowMs++) {
    log.warn("flood", `flood ${nowMs}`);
    if (nowMs === 500) log.warn("other", "other");
  }
  golden("flood", lines);
});

Deno.test("ThrottledLog.warn() tracks a bounded number of kinds, since they can contain untrusted node ids", () => {
  const lines: string[] = [];
  let nowMs = 0;
  const log = new ThrottledLog((line) => lines.push(line), () => nowMs, 1_000);
  for (let count = 0; count < 3_000; count++) log.warn(`vote of ${count % 300}`, `${count}`);
  assertEquals(lines.length, 256 + 1, "excess kinds share one bucket");
  lines.length = 0;
  nowMs = 1_000;
  for (const kind of ["new", "newer"]) log.warn(kind, kind);
  log.warn("vote of 200", "still known");
  log.warn("vote of 1", "forgotten");
  golden("evicted-kind", lines);
});
