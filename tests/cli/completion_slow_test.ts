/** Runs the completion scripts in real shells. */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { loadCommands } from "../../src/cli/command.ts";
import { COMMANDS as TABLE } from "../../src/cli/commands.ts";
import { findCandidates } from "../../src/cli/completion.ts";
import { shellQuoted } from "../../src/cli/formats/shell_quoting.ts";
import { permitted, run } from "../support/cli/capture.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/completion_slow.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);
const COMMANDS = await loadCommands(TABLE);
const CLIENT_COMMANDS = COMMANDS.filter(({ isClient }) => isClient);

const { isAllowed, named } = await permitted("run", "write", "read", "env");

/** The words typed after `drafty`, and the expected completions. */
const COMPLETIONS: readonly (readonly [typed: readonly string[], completions: readonly string[]])[] = [
  [["mem"], ["member"]],
  [["member", "a"], ["add"]],
  [["member", "transfer", "--ti"], ["--timeout"]],
  [["cl"], ["client"]],
  [["client", "2", "pu"], ["put", "putrnd"]],
  [["client", "--node", "1", "li"], ["list"]],
  [["client", "put", "K", "--if"], ["--if-absent", "--if-version"]],
  [["completion", "f"], ["fish"]],
  [["db", ""], ["drop", "list"]],
  [["client", "get", "--prin"], ["--print-version"]],
];

/**
 * Prints a shell's completions. `$1` is the completion script, and the remaining arguments are the typed
 * words.
 */
const DRIVERS: Readonly<Record<string, string>> = {
  bash:
    'source "$1"; shift; COMP_WORDS=(drafty "$@"); COMP_CWORD=$#; _drafty; printf "%s\\n" "${COMPREPLY[@]}"',
  // zsh completion needs a terminal, so stub `_describe` to print the candidates.
  zsh: `compdef() { }; source "$1"; shift
    _describe() { [[ $1 == -o ]] && shift; print -l -- "\${(@)\${(P)2}%%:*}" | grep "^\${words[CURRENT]}" }
    words=(drafty "$@"); CURRENT=\${#words}; _drafty`,
  fish: 'source $argv[1]; complete -C "drafty $argv[2..]" | string replace -r "\\t.*" ""',
};

for (const [shell, script] of Object.entries(DRIVERS)) {
  const isInstalled = isAllowed && await hasShell(shell);
  const test = (description: string, fn: () => Promise<void>) =>
    Deno.test({
      name: named(`${shell} ${description}${isInstalled ? "" : ` (ignored: needs ${shell})`}`),
      ignore: !isInstalled,
      fn,
    });

  test("completes commands and options", async () => {
    const path = Deno.makeTempFileSync({ prefix: "drafty-completion-" });
    try {
      for (const [typed, completions] of COMPLETIONS) {
        await writeScript(path, shell, typed);
        const lines = (await runShell(shell, script, [path, ...typed])).trim().split("\n").sort();
        assertEquals(lines, completions, typed.join(" "));
      }
    } finally {
      Deno.removeSync(path);
    }
  });

  if (shell === "zsh") {
    test("gets doubled backslashes in descriptions, because it unescapes them", async () => {
      using cleanup = new DisposableStack();
      const path = cleanup.adopt(Deno.makeTempFileSync(), Deno.removeSync);
      await writeScript(path, shell, ["get", "--esc"]);
      const driver = script.replace(/_describe\(\).*/, () => '_describe() { print -r -- "${(P)2}" }');
      assertStringIncludes(await runShell(shell, driver, [path, "get", "--esc"]), String.raw` \\xNN `);
    });
  }

  test("parses shellQuoted() text back to the original", async () => {
    const text = String.raw`o'neil "$HOME" \xNN, \\ and \' (*)`;
    assertEquals(await runShell(shell, `printf %s ${shellQuoted(text)}`), text);
  });
}

Deno.test("every command in the help has a completion", async () => {
  for (
    const name of [
      ...COMMANDS.map(({ name }) => name),
      ...CLIENT_COMMANDS.map(({ name }) => `client ${name}`),
    ]
  ) {
    const words = name.split(" ");
    const { choices } = await findCandidates(TABLE, words.slice(0, -1), "");
    assertEquals(choices.some((choice) => choice.name === words.at(-1)), true, name);
  }
});

Deno.test("paths are left to the shell", async () => {
  for (const [word, exitCode] of [["--from", 1], ["--ttl", 0]] as const) {
    assertEquals(await run("completion", "bash", "--", "put", word, ""), { exitCode, out: "", err: "" });
  }
});

Deno.test("an unknown shell is rejected with a list of supported ones", async () => {
  const { exitCode, err } = await run("completion", "tcsh");
  assertEquals(exitCode, 2);
  golden("unknown-shell", err);
});

async function runShell(shell: string, script: string, words: readonly string[] = []): Promise<string> {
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

/** Instead of starting a process, `drafty` replays the real output, if the script passes the right arguments. */
async function writeScript(path: string, shell: string, typed: readonly string[]): Promise<void> {
  const args = ["completion", shell, "--", ...typed];
  const reply = `= ${shellQuoted(args.join(" "))} && printf %s ${shellQuoted((await run(...args)).out)}`;
  const program = shell === "fish"
    ? `function drafty; test "$argv" ${reply}; end`
    : `drafty() { test "$*" ${reply}; }`;
  Deno.writeTextFileSync(path, `${program}\n${(await run("completion", shell)).out}`);
}
