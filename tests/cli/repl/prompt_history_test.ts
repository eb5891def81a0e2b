import { assertEquals } from "@std/assert";
import { HISTORY_SIZE } from "../../../src/cli/repl/line_editor.ts";
import { historyPath, PromptHistory } from "../../../src/cli/repl/prompt_history.ts";
import { permitted } from "../../support/cli/capture.ts";

const { isAllowed, named } = await permitted("read", "write");

Deno.test("the history path is DRAFTY_PROMPT_HISTORY or defaults to the XDG state directory", () => {
  const path = (variables: Record<string, string>) => historyPath((name) => variables[name]);
  assertEquals(path({ HOME: "/home/ann" }), "/home/ann/.local/state/drafty/history");
  assertEquals(path({ HOME: "/home/ann", XDG_STATE_HOME: "/s" }), "/s/drafty/history");
  assertEquals(path({ HOME: "/home/ann", XDG_STATE_HOME: "s" }), "/home/ann/.local/state/drafty/history");
  assertEquals(path({ HOME: "/home/ann", DRAFTY_PROMPT_HISTORY: "/h" }), "/h");
  assertEquals(path({ HOME: "/home/ann", DRAFTY_PROMPT_HISTORY: "" }), undefined);
  assertEquals(path({}), undefined);
});

function historyTest(name: string, body: (folder: string) => void): void {
  Deno.test({
    name: named(name),
    ignore: !isAllowed,
    fn() {
      const folder = Deno.makeTempDirSync();
      try {
        body(folder);
      } finally {
        Deno.removeSync(folder, { recursive: true });
      }
    },
  });
}

function fileMode(path: string): number {
  return (Deno.statSync(path).mode ?? 0) & 0o777;
}

historyTest("history persists across sessions and is readable only by its owner", (folder) => {
  const path = `${folder}/state/drafty/history`;
  const history = new PromptHistory(path);
  for (const line of ["get a", " put password secret", "get a --token secret", "", "get b"]) {
    history.add(line);
  }
  assertEquals(new PromptHistory(path).lines, ["get b", "get a"]);
  assertEquals([fileMode(path), fileMode(`${folder}/state/drafty`)], [0o600, 0o700]);
  Deno.chmodSync(path, 0o644);
  new PromptHistory(path);
  assertEquals(fileMode(path), 0o600);
});

historyTest(
  "loading skips lines that the prompt would not have saved, such as terminal escapes",
  (folder) => {
    const path = `${folder}/history`;
    Deno.writeTextFileSync(path, "get a\r\n\u001b[2Jget b\n\n secret\nget c\u0007\nget d");
    assertEquals(new PromptHistory(path).lines, ["get d", "get a"]);
  },
);

historyTest("the history file is trimmed to HISTORY_SIZE lines", (folder) => {
  const path = `${folder}/history`;
  const lines = Array.from({ length: 2 * HISTORY_SIZE + 1 }, (_, at) => `get ${at}`);
  Deno.writeTextFileSync(path, lines.map((line) => `${line}\n`).join(""));
  const newest = lines.slice(-HISTORY_SIZE).reverse();
  assertEquals(new PromptHistory(path).lines, newest);
  assertEquals(Deno.readTextFileSync(path).split("\n").length, HISTORY_SIZE + 1);
  assertEquals(fileMode(path), 0o600);
  assertEquals(new PromptHistory(path).lines, newest);
});

historyTest(
  "a symlinked history is appended to without replacing the link or changing the target's mode",
  (folder) => {
    const target = `${folder}/elsewhere`;
    const path = `${folder}/history`;
    Deno.writeTextFileSync(target, "get a\n".repeat(3 * HISTORY_SIZE));
    Deno.chmodSync(target, 0o644);
    Deno.symlinkSync(target, path);
    new PromptHistory(path).add("get b");
    assertEquals([fileMode(target), Deno.lstatSync(path).isSymlink], [0o644, true]);
    assertEquals(Deno.readTextFileSync(target).endsWith("get a\nget b\n"), true);
  },
);

historyTest("an unwritable history path is ignored", (folder) => {
  const path = `${folder}/file/history`;
  Deno.writeTextFileSync(`${folder}/file`, "");
  const history = new PromptHistory(path);
  history.add("get a");
  assertEquals(history.lines, []);
});

historyTest("a line containing a token is never saved", (folder) => {
  const path = `${folder}/history`;
  const token = `drafty_${"Ab".repeat(21)}c`;
  const history = new PromptHistory(path);
  for (const line of [token, `get a --token-file ${token}`, "get drafty_a"]) history.add(line);
  assertEquals(Deno.readTextFileSync(path), "get drafty_a\n");
});
