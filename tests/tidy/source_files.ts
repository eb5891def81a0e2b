/**
 * The source files of the project, as the tidy tests look at them.
 *
 * @module
 */
const canRead = (await Deno.permissions.query({ name: "read" })).state === "granted";
export const ROOT = new URL("../../", import.meta.url);

/** Runs where files can be read; elsewhere it is skipped, and says so. */
export function tidyTest(name: string, run: () => void | Promise<void>): void {
  Deno.test({ name: canRead ? name : `${name} (skipped: needs --allow-read)`, ignore: !canRead, fn: run });
}

export interface SourceFile {
  /** From the top of the repository. */
  readonly path: string;
  readonly text: string;
}

export function sourceFiles(folders: readonly string[]): SourceFile[] {
  return folders.flatMap((folder) => [...walk(folder)]).map((path) => {
    return { path, text: Deno.readTextFileSync(new URL(path, ROOT)) };
  });
}

function* walk(folder: string): Generator<string> {
  for (const entry of Deno.readDirSync(new URL(folder, ROOT))) {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory) yield* walk(path);
    else if (path.endsWith(".ts")) yield path;
  }
}

/** `src/raft` of `src/raft/log/log.ts`, `packraft` of `packraft/frame.ts`. */
export function layerOf(path: string): string {
  return path.startsWith("src/") ? path.split("/").slice(0, 2).join("/") : path.split("/")[0] ?? "";
}

/** What a file imports of ours, statically or when it runs, as paths from the top. */
export function relativeImportsOf(file: SourceFile): string[] {
  const text = withoutComments(file.text);
  return [...text.matchAll(/(?:from|import)\s*\(?\s*"(\.[^"]*)"/g)].map((match) => {
    return new URL(match[1] ?? "", new URL(file.path, "file:///")).pathname.slice(1);
  });
}

/** The text with comments blanked out, line by line the same. */
export function withoutComments(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\//g, (comment) => comment.replace(/[^\n]/g, " "))
    .replace(/(^|\s)\/\/.*$/gm, "$1");
}
