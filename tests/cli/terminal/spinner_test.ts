/** What a person sees who waits for a command (src/cli/terminal/spinner.ts). */
import { assertEquals, assertMatch } from "@std/assert";
import { Spinner } from "../../../src/cli/terminal/spinner.ts";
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
  using spinner = new Spinner(io, 0);
  await turned.promise;
  assertMatch(shown, /⠋ .*\d+ ms/);
  spinner.io.out("the answer\n");
  assertEquals(shown.endsWith("\r\x1b[Kthe answer\n"), true);
});

Deno.test("in a file there is no spinner", async () => {
  let shown = "";
  using _spinner = new Spinner({ ...SILENT_IO, err: (text) => void (shown += text) }, 0);
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals(shown, "");
});
