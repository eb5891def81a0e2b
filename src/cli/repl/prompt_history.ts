/**
 * Keeps the lines that were typed at the prompt. The file has one line for each, the newest last, and is in the folder
 * where programs keep their state. Like the history of a shell, only its owner may read it, and it leaves out lines
 * that begin with a space, or that hold a token.
 *
 * If the file cannot be used, the prompt works without a history.
 *
 * @module
 */
import { writeAllSync } from "../terminal/io.ts";
import { HISTORY_SIZE, isKept } from "./line_editor.ts";

const READABLE_BY_OWNER = 0o600;

/** The path of the history: DRAFTY_HISTORY if it is set. If that is empty, there is no history. */
export function historyPath(variable: (name: string) => string | undefined): string | undefined {
  const chosen = variable("DRAFTY_HISTORY");
  if (chosen !== undefined) return chosen === "" ? undefined : chosen;
  // The specification of these folders says that a relative path does not count.
  const state = variable("XDG_STATE_HOME");
  if (state?.startsWith("/") === true) return `${state}/drafty/history`;
  const home = variable("HOME");
  return home === undefined || home === "" ? undefined : `${home}/.local/state/drafty/history`;
}

/** The history of the user who runs this program. */
export function userHistory(): PromptHistory {
  return new PromptHistory(historyPath((name) => quietly(() => Deno.env.get(name))));
}

export class PromptHistory {
  readonly #path: string | undefined;
  /** The lines, the newest first. */
  readonly lines: readonly string[];

  constructor(path: string | undefined) {
    this.#path = path;
    this.lines = path === undefined ? [] : quietly(() => linesIn(path)) ?? [];
  }

  /** Writes the line at once, because the program ends without warning when the terminal hangs up. */
  add(line: string): void {
    const path = this.#path;
    if (path === undefined || !isKept(line)) return;
    quietly(() => {
      Deno.mkdirSync(path.replace(/[^/]*$/, "") || ".", { recursive: true, mode: 0o700 });
      // Deno.writeTextFile would change the mode of an existing file, and that may be a link to /dev/null.
      using file = Deno.openSync(path, { append: true, create: true, mode: READABLE_BY_OWNER });
      writeAllSync(file, new TextEncoder().encode(`${line.trimEnd()}\n`));
    });
  }
}

function linesIn(path: string): string[] {
  // The prompt never saves a line that could control the terminal, so such a line comes from elsewhere.
  const lines = Deno.readTextFileSync(path).split(/\r?\n/).filter((line) =>
    isKept(line) && !/\p{Cc}/u.test(line)
  )
    .reverse();
  // Anything else, such as a link to /dev/null, stays as it is.
  if (Deno.lstatSync(path).isFile) {
    Deno.chmodSync(path, READABLE_BY_OWNER);
    if (lines.length > 2 * HISTORY_SIZE) shorten(path, lines.slice(0, HISTORY_SIZE));
  }
  return lines.slice(0, HISTORY_SIZE);
}

function shorten(path: string, lines: readonly string[]): void {
  const unfinished = `${path}.${Deno.pid}`;
  const text = [...lines].reverse().map((line) => `${line}\n`).join("");
  Deno.writeTextFileSync(unfinished, text, { mode: READABLE_BY_OWNER });
  Deno.renameSync(unfinished, path);
}

function quietly<Result>(run: () => Result): Result | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}
