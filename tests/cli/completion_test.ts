/** The completion scripts, asked by the shells that they are for. */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { CLIENT_COMMANDS } from "../../src/cli/commands/client/client_commands.ts";
import { COMMANDS } from "../../src/cli/commands.ts";
import { contextsOf } from "../../src/cli/completion_command.ts";
import { shellQuoted } from "../../src/cli/formats/shell_quoting.ts";
import { permitted, run } from "./capture.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/completion.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("run", "write", "read", "env");

/** What follows `drafty`, and what has to be offered. */
const OFFERS: readonly (readonly [typed: readonly string[], offered: readonly string[]])[] = [
  [["mem"], ["member"]],
  [["member", "a"], ["add"]],
  [["leader", "transfer", "--ti"], ["--timeout"]],
  [["cl"], ["client"]],
  [["client", "2", "pu"], ["put", "putrnd"]],
  [["client", "--node", "1", "li"], ["list"]],
  [["client", "put", "K", "--if"], ["--if-absent", "--if-version"]],
  [["completion", "f"], ["fish"]],
  [["db", "d"], ["drop"]],
  [["client", "get", "--prin"], ["--print-version"]],
];

/** Asks the shell what it would offer, with the script in `$1` and the words behind it. */
const ASK: Readonly<Record<string, string>> = {
  bash:
    'source "$1"; shift; COMP_WORDS=(drafty "$@"); COMP_CWORD=$#; _drafty; printf "%s\\n" "${COMPREPLY[@]}"',
  // Without a terminal nothing completes in zsh: what the script would describe is printed.
  zsh: `compdef() { }; source "$1"; shift
    _describe() { [[ $1 == -o ]] && shift; print -l -- "\${(@)\${(P)2}%%:*}" | grep "^\${words[CURRENT]}" }
    words=(drafty "$@"); CURRENT=\${#words}; _drafty`,
  fish: 'source $argv[1]; complete -C "drafty $argv[2..]" | string replace -r "\\t.*" ""',
};

for (const [shell, script] of Object.entries(ASK)) {
  const isThere = isAllowed && await hasShell(shell);
  const test = (does: string, fn: () => Promise<void>) =>
    Deno.test({
      name: named(`${shell} ${does}${isThere ? "" : ` (skipped: there is no ${shell} here)`}`),
      ignore: !isThere,
      fn,
    });

  test("completes commands and options", async () => {
    const path = Deno.makeTempFileSync({ prefix: "drafty-completion-" });
    try {
      Deno.writeTextFileSync(path, (await run("completion", shell)).out);
      for (const [typed, offered] of OFFERS) {
        const lines = (await printedBy(shell, script, [path, ...typed])).trim().split("\n").sort();
        assertEquals(lines, offered, typed.join(" "));
      }
    } finally {
      Deno.removeSync(path);
    }
  });

  test("reads a quoted text as it was written", async () => {
    const text = String.raw`o'neil "$HOME" \xNN, \\ and \' (*)`;
    assertEquals(await printedBy(shell, `printf %s ${shellQuoted(text)}`), text);
  });
}

Deno.test("zsh gets each backslash of a description twice, because it takes one away", async () => {
  assertStringIncludes((await run("completion", "zsh")).out, shellQuoted(String.raw` \\xNN `).slice(1, -1));
});

Deno.test("whatever help knows can be completed", () => {
  const completed = contextsOf(COMMANDS).flatMap(({ after, words }) =>
    words.map(({ name }) => `${after} ${name}`.trim())
  );
  const names = [...COMMANDS.map(({ name }) => name), ...CLIENT_COMMANDS.map(({ name }) => `client ${name}`)];
  assertEquals(names.filter((name) => !completed.includes(name)), []);
});

Deno.test("a shell that is not known is refused with those that are", async () => {
  const { exitCode, err } = await run("completion", "tcsh");
  assertEquals(exitCode, 2);
  golden("unknown-shell", err);
});

async function printedBy(shell: string, script: string, words: readonly string[] = []): Promise<string> {
  const before = shell === "fish" ? ["--no-config", "-c", script] : ["-c", script, shell];
  const { stdout } = await new Deno.Command(shell, { args: [...before, ...words] }).output();
  return new TextDecoder().decode(stdout);
}

async function hasShell(shell: string): Promise<boolean> {
  try {
    return (await new Deno.Command(shell, { args: ["-c", "true"] }).output()).success;
  } catch {
    return false;
  }
}
