/** Tests the spinner and the progress bar. */
import { assertEquals, assertMatch } from "@std/assert";
import { Progress, showWaiting } from "../../../src/cli/terminal/progress.ts";
import { SILENT_IO } from "../../support/cli/capture.ts";
import { FakeTerminal } from "../fake_terminal.ts";

Deno.test("a spinner shows the elapsed time until there is output", async () => {
  let shown = "";
  const drawn = Promise.withResolvers<void>();
  const io = {
    ...SILENT_IO,
    useColour: true,
    terminal: new FakeTerminal(),
    out: (text: string | Uint8Array) => void (shown += text),
    err(text: string) {
      shown += text;
      drawn.resolve();
    },
  };
  using spinner = showWaiting(io, 0);
  await drawn.promise;
  assertMatch(shown, /⠋ .*\d+ ms/);
  spinner.io.out("result\n");
  assertEquals(shown.endsWith("\r\x1b[Kresult\n"), true);
});

Deno.test("there is no spinner without a terminal", async () => {
  let shown = "";
  using _spinner = showWaiting({ ...SILENT_IO, err: (text) => void (shown += text) }, 0);
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals(shown, "");
});

Deno.test("progress is a bar that fits the terminal, a log line, or nothing", () => {
  const render = (options: { log?: boolean; quiet?: boolean }) => {
    let shown = "";
    const io = { useColour: true, columns: 28, err: (text: string) => void (shown += text) };
    const progress = new Progress(io, { total: 4, delayMs: 0, ...options });
    progress.update(1, "abcdef");
    progress.stop();
    progress.update(2, "ignored");
    return shown;
  };
  assertEquals(render({}), `\r${"█".repeat(5)}${"░".repeat(15)} 1/4 ab\x1b[K\r\x1b[K`);
  assertEquals(render({ log: true }), "1/4 abcdef\n");
  assertEquals(render({ quiet: true }), "");
});
