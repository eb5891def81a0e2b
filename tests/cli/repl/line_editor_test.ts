import { stripVTControlCharacters } from "node:util";
import { assertEquals } from "@std/assert";
import { LineEditor, type LineEditorOptions } from "../../../src/cli/repl/line_editor.ts";
import { FakeTerminal } from "../fake_terminal.ts";

function editorTest(
  name: string,
  options: LineEditorOptions,
  body: (editor: LineEditor, terminal: FakeTerminal) => Promise<void>,
): void {
  Deno.test({
    name,
    async fn() {
      const terminal = new FakeTerminal(40);
      {
        using editor = await LineEditor.open(terminal, options);
        assertEquals(terminal.isRaw, true);
        await body(editor, terminal);
      }
      assertEquals(terminal.isRaw, false);
    },
  });
}

function visibleText({ shown }: FakeTerminal): string {
  return stripVTControlCharacters(shown);
}

const UP = "\x1b[A";
const LEFT = "\x1b[D";

editorTest(
  "supports line editing and history navigation",
  { history: ["second", "first"] },
  async (editor, terminal) => {
    terminal.type(`gte${LEFT}\x7f${LEFT}\x1b[C`);
    terminal.type("e\x05 k\r");
    assertEquals(await editor.read("> "), "gee k");
    terminal.type(`${UP}${UP}\r`);
    assertEquals(await editor.read("> "), "second");
    terminal.type(`fi${UP}\r`);
    assertEquals(await editor.read("> "), "first");
  },
);

editorTest("a line starting with a space is not added to the history", {}, async (editor, terminal) => {
  terminal.type("get k\r put k secret\r");
  assertEquals(await editor.read("> "), "get k");
  assertEquals(await editor.read("> "), " put k secret");
  terminal.type(`${UP}\r`);
  assertEquals(await editor.read("> "), "get k");
});

editorTest("pasted lines are read one by one, each at its own prompt", {}, async (editor, terminal) => {
  terminal.type("one\rtwo\nthree\r\nfour");
  assertEquals(
    [await editor.read("1> "), await editor.read("2> "), await editor.read("3> ")],
    ["one", "two", "three"],
  );
  terminal.type("\r");
  assertEquals(await editor.read("4> "), "four");
  const lines = ["1> one", "2> two", "3> three", "4> four"];
  assertEquals(lines.filter((line) => !visibleText(terminal).includes(line)), []);
});

editorTest(
  "messages are printed above a wrapped input line",
  {},
  async (editor, terminal) => {
    const line = "x".repeat(90);
    const read = editor.read("> ");
    terminal.type(line);
    await terminal.until("x".repeat(78));
    editor.print("node 2 is the leader\n");
    // Moves up two rows to the start of the input, prints the message, then redraws the input.
    await terminal.until(`\x1b[2A\r\x1b[Jnode 2 is the leader\n`);
    await terminal.until(`> ${line}`);
    terminal.type("\r");
    assertEquals(await read, line);
  },
);

editorTest("a line rewrapped by a resize is not duplicated", {}, async (editor, terminal) => {
  const line = "x".repeat(30);
  const read = editor.read("> ");
  terminal.type(line);
  await terminal.until(line);
  terminal.resize(20);
  // It takes two rows now, and the cursor is in the second.
  await terminal.until(`\x1b[1A\r\x1b[J`);
  await terminal.until(`> ${line}`);
  terminal.type("\r");
  assertEquals(await read, line);
});

editorTest(
  "Ctrl-D signals EOF only on an empty line",
  {},
  async (editor, terminal) => {
    terminal.type("ab\x01\x04\r");
    assertEquals(await editor.read("> "), "b");
    terminal.type("\x04");
    assertEquals(await editor.read("> "), undefined);
    assertEquals(await editor.read("> "), undefined);
  },
);

editorTest(
  "Ctrl-D at a confirmation discards the line and keeps the editor open",
  {},
  async (editor, terminal) => {
    const line = editor.read("? ", { confirmation: true });
    terminal.type("y");
    await terminal.until("y");
    terminal.type("\x04\x04next\r\x04");
    assertEquals(await line, "");
    assertEquals(await editor.read("? ", { confirmation: true }), "");
    assertEquals(await editor.read("> "), "next");
    assertEquals(await editor.read("> "), undefined);
  },
);

editorTest("a terminal hangup signals EOF", {}, async (editor, terminal) => {
  const read = editor.read("> ");
  terminal.type("half a li");
  terminal.hangUp();
  assertEquals(await read, undefined);
});

let interruptions = 0;
let interrupted = () => {};
editorTest(
  "Ctrl-C discards the line, or interrupts if it is empty or no read is pending",
  { interrupted: () => (interruptions++, interrupted()) },
  async (editor, terminal) => {
    const read = editor.read("> ");
    terminal.type("put k");
    await terminal.until("put k");
    terminal.type("\x03");
    await terminal.until("^C\r\n");
    assertEquals(interruptions, 0);
    terminal.type("\x03ping\r");
    assertEquals(await read, "ping");
    assertEquals(interruptions, 1);
    const isInterrupted = new Promise<void>((resolve) => interrupted = resolve);
    terminal.type("dropped too\r\x03next\r");
    await isInterrupted;
    assertEquals(await editor.read("> "), "next");
    assertEquals(interruptions, 2);
  },
);

editorTest(
  "Tab completes and lists the candidates",
  {
    complete: (typed) => {
      const replaced = typed.split(" ").at(-1) ?? "";
      const choices = ["colour", "comet", '"my key"'].filter((choice) =>
        choice.replace('"', "").startsWith(replaced)
      );
      return Promise.resolve({ choices, replaced });
    },
  },
  async (editor, terminal) => {
    const read = editor.read("> ");
    terminal.type("get c");
    terminal.type("\t");
    await terminal.until("co");
    terminal.type("\t");
    await terminal.until("colour  comet");
    terminal.type("m\t");
    await terminal.until("met");
    terminal.type("\r");
    assertEquals(await read, "get comet");
    terminal.type("get m");
    terminal.type("\t");
    const other = editor.read("> ");
    await terminal.until('"my key"');
    terminal.type("\r");
    assertEquals(await other, 'get "my key"');
  },
);
