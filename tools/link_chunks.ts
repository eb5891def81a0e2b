/**
 * Links the chunks of a code-split bundle into one file in which a command compiles only the chunks that it loads.
 *
 * V8 parses all of a file's code before it runs any, but it skips comments quickly. So each chunk becomes a function,
 * and those that the everyday commands do not need are commented out and evaluated on demand. They keep their names
 * and line numbers, so a stack trace points into the file as usual.
 *
 * Imports are copied rather than bound, so no module may export a variable that it reassigns.
 *
 * @module
 */

const IMPORT = /^import (?:(\{[^}]*\}) from )?"\.\/(chunk-[A-Z\d]{8}\.js)";$/gm;
/** Stands for the end of a comment within a commented chunk. */
const COMMENT_END = "*@@/";
/** These and their imports stay code, which Deno's code cache can hold. */
const EVERYDAY_CHUNKS = /^(run_connected|read_commands|write_commands)-/;

/** A launcher can replace these without changing the line numbers. */
export const RESERVED_LINES = "//\n//\n";

/** Deno strips the comments if it transpiles the file, as it does for npm's `.bin` link. They are then read from disk. */
const LOADER = `const __chunks = {}, __loaded = {};
function __load(name) {
  if (!(name in __chunks)) return import(name);
  return __loaded[name] ??= __chunks[name](__load, import.meta);
}
let __source;
function __readComment(line, holder) {
  if (String(holder).endsWith("*/}")) return String(holder).slice("() => {/*".length, -"*/}".length);
  __source ??= Deno.readTextFileSync(new URL(import.meta.url));
  const start = __source.indexOf("/*", __source.indexOf("__deferred(" + line + ",")) + 2;
  return __source.slice(start, __source.indexOf("*/", start));
}
function __deferred(line, holder) {
  return (...args) => {
    const code = __readComment(line, holder).replaceAll("${COMMENT_END}", "*/");
    return (0, eval)("\\n".repeat(line - 1) + code + "\\n//# sourceURL=" + import.meta.url)(...args);
  };
}
`;

/** @param chunks the bundler's output, by file name */
export function linkChunks(chunks: ReadonlyMap<string, string>, entry: string): string {
  const everyday = new Set([entry, ...chunks.keys().filter((name) => EVERYDAY_CHUNKS.test(name))]);
  for (const name of everyday) {
    for (const [, , imported = ""] of chunks.get(name)?.matchAll(IMPORT) ?? []) everyday.add(imported);
  }
  let program = RESERVED_LINES + LOADER;
  let line = program.split("\n").length;
  for (const [name, source] of chunks) {
    if (source.includes(COMMENT_END)) throw new Error(`${name} contains ${COMMENT_END}`);
    const code = toFunction(source);
    const deferred = `__deferred(${line}, () => {/*${code.replaceAll("*/", COMMENT_END)}*/})`;
    program += `__chunks["${name}"] = ${everyday.has(name) ? code : deferred};\n`;
    line += code.split("\n").length;
  }
  return `${program}await __load("${entry}");\n`;
}

/**
 * The patterns are narrow, because the dashboard's modules are embedded as text. The parentheses make V8 compile the
 * function in one pass.
 */
function toFunction(source: string): string {
  const body = source
    .replaceAll(
      IMPORT,
      (_, names = "{}", file) => `const ${names.replaceAll(" as ", ": ")} = await __load("${file}");`,
    )
    .replace(
      /^export (\{\n[^}]*\});(?=\n(?:\/\*!|(?![^])))/m,
      (_, names) => `return ${names.replaceAll(/(\S+) as (\w+)/g, "$2: $1")};`,
    )
    .replaceAll(/\bimport\("(?:\.\/([\w-]+-[A-Z\d]{8}\.js)|(node:[\w/]+))"\)/g, '__load("$1$2")')
    .replaceAll(/(?<=^if \(|URL\("(?:\.\.\/){2}[^"]*", )import\.meta\b/gm, "__meta");
  const code = `(async function (__load, __meta) { "use strict";\n${body}return {};\n})`;
  new Function(code); // fails the build, rather than a command, if the bundler's syntax changes
  return code;
}
