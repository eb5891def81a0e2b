/** What a person sees who waits for a command (src/cli/terminal/progress.ts). */
import { assertEquals, assertMatch } from "@std/assert";
import { Progress, showWaiting } from "../../../src/cli/terminal/progress.ts";
import { SILENT_IO } from "../capture.ts";
import { TypedTerminal } from "../fake_terminal.ts";

Deno.test("whoever waits sees that, and for how long, until there is something to read", async () => {
  let shown = "";
  const turned = Promise.withResolvers<void>();
  const io = {
    ...SILENT_IO,
    isColourful: true,
    terminal: new TypedTerminal(),
    out: (text: string | Uint8Array) => void (shown += text),
    err(text: string) {
      shown += text;
      turned.resolve();
    },
  };
  using spinner = showWaiting(io, 0);
  await turned.promise;
  assertMatch(shown, /⠋ .*\d+ ms/);
  spinner.io.out("the answer\n");
  assertEquals(shown.endsWith("\r\x1b[Kthe answer\n"), true);
});

Deno.test("in a file there is no spinner", async () => {
  let shown = "";
  using _spinner = showWaiting({ ...SILENT_IO, err: (text) => void (shown += text) }, 0);
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals(shown, "");
});

Deno.test("progress is a bar that fits the terminal, a log line, or nothing", () => {
  const render = (options: { log?: boolean; quiet?: boolean }) => {
    let shown = "";
    const io = { isColourful: true, columns: 28, err: (text: string) => void (shown += text) };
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
