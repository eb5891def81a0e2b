/**
 * Persists the REPL history in the XDG state directory, one command per line, newest last. The file is
 * readable only by its owner, and omits lines that start with a space or contain a token.
 *
 * File errors are ignored: the REPL works without a history.
 *
 * @module
 */
import { writeAllSync } from "../terminal/io.ts";
import { belongsInHistory, HISTORY_SIZE } from "./line_editor.ts";

const READABLE_BY_OWNER = 0o600;

/**
 * Returns the path of the REPL's history file, or undefined if there is to be none. DRAFTY_PROMPT_HISTORY
 * overrides the path, and an empty value disables the history.
 */
export function historyPath(variable: (name: string) => string | undefined): string | undefined {
  const chosen = variable("DRAFTY_PROMPT_HISTORY");
  if (chosen !== undefined) return chosen === "" ? undefined : chosen;
  // The XDG specification requires ignoring relative paths.
  const state = variable("XDG_STATE_HOME");
  if (state?.startsWith("/") === true) return `${state}/drafty/history`;
  const home = variable("HOME");
  return home === undefined || home === "" ? undefined : `${home}/.local/state/drafty/history`;
}

export function userHistory(): PromptHistory {
  return new PromptHistory(historyPath((name) => ignoreErrors(() => Deno.env.get(name))));
}

export class PromptHistory {
  readonly #path: string | undefined;
  /** Newest first. */
  readonly lines: readonly string[];

  constructor(path: string | undefined) {
    this.#path = path;
    this.lines = path === undefined ? [] : ignoreErrors(() => loadLines(path)) ?? [];
  }

  /**
   * Appends a line to the history file, unless the line is blank or may hold a secret. Writes immediately,
   * because a terminal hangup kills the process without warning.
   */
  add(line: string): void {
    const path = this.#path;
    if (path === undefined || !belongsInHistory(line)) return;
    ignoreErrors(() => {
      Deno.mkdirSync(path.replace(/[^/]*$/, "") || ".", { recursive: true, mode: 0o700 });
      // Do not use Deno.writeTextFile, which applies `mode` to an existing file too. If the user has linked
      // the history to /dev/null, it would try to change the permissions of /dev/null.
      using file = Deno.openSync(path, { append: true, create: true, mode: READABLE_BY_OWNER });
      writeAllSync(file, new TextEncoder().encode(`${line.trimEnd()}\n`));
    });
  }
}

function loadLines(path: string): string[] {
  // Drop lines with control characters. The REPL never saves those, so another program wrote them.
  const lines = Deno.readTextFileSync(path).split(/\r?\n/).filter((line) =>
    belongsInHistory(line) && !/\p{Cc}/u.test(line)
  )
    .reverse();
  // Only modify regular files, not a symlink to /dev/null.
  if (Deno.lstatSync(path).isFile) {
    Deno.chmodSync(path, READABLE_BY_OWNER);
    if (lines.length > 2 * HISTORY_SIZE) rewrite(path, lines.slice(0, HISTORY_SIZE));
  }
  return lines.slice(0, HISTORY_SIZE);
}

function rewrite(path: string, lines: readonly string[]): void {
  const tempPath = `${path}.${Deno.pid}`;
  const text = [...lines].reverse().map((line) => `${line}\n`).join("");
  Deno.writeTextFileSync(tempPath, text, { mode: READABLE_BY_OWNER });
  Deno.renameSync(tempPath, path);
}

function ignoreErrors<Result>(run: () => Result): Result | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}
