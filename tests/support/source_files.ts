/**
 * Lists and scans the repository's files for the tidy tests.
 *
 * @module
 */
const canRead = (await Deno.permissions.query({ name: "read" })).state === "granted";
export const ROOT = new URL("../../", import.meta.url);

/** Registers a test that is skipped without read permission. */
export function tidyTest(name: string, run: () => void | Promise<void>): void {
  Deno.test({ name: canRead ? name : `${name} (skipped: needs --allow-read)`, ignore: !canRead, fn: run });
}

export interface SourceFile {
  /** Relative to the repository root. */
  readonly path: string;
  readonly text: string;
}

export const FOLDERS = [
  ".ci",
  ".github",
  "bench",
  "deploy",
  "docs",
  "examples",
  "packraft",
  "sim",
  "src",
  "tests",
  "tools",
  "types",
];
const TEXT_FILE =
  /(\.(m?[jt]s|md|golden|json|toml|ya?ml|html|css|go|py|sh|service|proto)|Dockerfile|\.ci\/\w+)$/;
/** Local artifacts, and the fixtures of releases, which must not change. */
const IGNORED = /\/node_modules$|^bench\/results\/(?!latest\.md)|^tests\/fixtures\/\d/;

/** The TypeScript files under `folders`. */
export function sourceFiles(folders: readonly string[]): SourceFile[] {
  return folders.flatMap(walk).filter((path) => path.endsWith(".ts")).map(readFile);
}

/** All code, docs and configuration. */
export function textFiles(): SourceFile[] {
  const topLevel = [...Deno.readDirSync(ROOT)].filter(({ isFile }) => isFile).map(({ name }) => name);
  return [...topLevel, ...FOLDERS.flatMap(walk)].filter((path) => TEXT_FILE.test(path)).map(readFile);
}

function readFile(path: string): SourceFile {
  return { path, text: Deno.readTextFileSync(new URL(path, ROOT)) };
}

function walk(folder: string): string[] {
  return [...Deno.readDirSync(new URL(folder, ROOT))].flatMap(({ name, isDirectory }) => {
    const path = `${folder}/${name}`;
    if (IGNORED.test(path)) return [];
    return isDirectory ? walk(path) : [path];
  });
}

/** Returns a file's static and dynamic relative imports as repository paths. */
export function findRelativeImports(file: SourceFile): string[] {
  const text = withoutComments(file.text);
  return [...text.matchAll(/(?:from|import)\s*\(?\s*"(\.[^"]*)"/g)].map((match) => {
    return new URL(match[1] ?? "", new URL(file.path, "file:///")).pathname.slice(1);
  });
}

/** Blanks out comments, preserving line numbers. */
export function withoutComments(text: string): string {
  return text
    .replace(/(?<=^|[\s({[])\/\*[\s\S]*?\*\//g, (comment) => comment.replace(/[^\n]/g, " "))
    .replace(/(^|\s)\/\/.*$/gm, "$1");
}
