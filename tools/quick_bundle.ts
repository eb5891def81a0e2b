/**
 * Generates the code with which the npm command and the script load the quick bundle: the client commands, without the
 * rest of the program (`src/cli/quick/quick.ts`). See "The quick bundle" in `docs/internals/maintaining.md`.
 *
 * Both guess from the first argument that names a command. A wrong guess costs only time, because the whole program
 * runs whatever the quick bundle does not.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import { firstWords } from "../src/cli/command.ts";
import { COMMANDS } from "../src/cli/commands.ts";
import { QUICK_COMMANDS } from "../src/cli/quick/quick_commands.ts";

const QUICK_WORDS = firstWords(QUICK_COMMANDS);
/**
 * The arguments that rule out a quick command. `client` does not, because one may follow it. `--data` is here so that
 * the node of `drafty --node 1 --data db` does not load the bundle.
 */
const OTHER_WORDS = [...firstWords(COMMANDS), "help", "--data"]
  .filter((word) => word !== "client" && !QUICK_WORDS.includes(word));

/** Additions to a script: shell `commands` for its launcher, and a `lastLine` that follows its program. */
export interface ScriptParts {
  readonly commands: readonly string[];
  readonly lastLine?: string;
}

/**
 * The npm command's test of whether Deno can keep a code cache. Without one, as with a read-only home directory,
 * compiling the whole quick bundle on every run would be slower than loading the chunks.
 */
export const CODE_CACHE_CHECK: ScriptParts = {
  commands: ['[ -w "${DENO_DIR:-${XDG_CACHE_HOME:-$HOME}}" ] || export DRAFTY_NO_CODE_CACHE=1'],
};

/**
 * Returns JavaScript that runs the output of `writeLazyChunks`.
 *
 * @param folderUrl a JavaScript expression for the URL of that folder, with a trailing slash
 */
export function formatProgramImports(folderUrl: string): string {
  // The nodes that `demo` starts may not read the variable. It is deleted, so that `lock` does not pass it on.
  return `const folder = ${folderUrl};
  const variable = "DRAFTY_NO_CODE_CACHE";
  const lacksCodeCache = Deno.permissions.querySync({ name: "env", variable }).state === "granted" && Deno.env.has(variable);
  if (lacksCodeCache) Deno.env.delete(variable);
  const quickWords = ${JSON.stringify(QUICK_WORDS)};
  const otherWords = ${JSON.stringify(OTHER_WORDS)};
  const command = Deno.args.find((word) => quickWords.includes(word) || otherWords.includes(word));
  if (quickWords.includes(command) && !lacksCodeCache) await import(folder + "quick.js");
  await import(folder + "drafty.js");`;
}

/**
 * Returns the two parts that add the quick bundle to a script. Its `lastLine` is a comment with the compressed bundle.
 * Deno can load only a whole file, so the launcher's `commands` unpack that line into the user's cache folder, and set
 * `drafty_preload` to the copy. If anything fails, they print nothing and leave the variable empty.
 */
export async function embedQuickBundle(bundle: string): Promise<ScriptParts> {
  const name = `quick-${createHash("sha256").update(bundle).digest("hex").slice(0, 16)}.js`;
  const isPrivate = "! -perm -020 ! -perm -002";
  // A copy is used for one day and deleted after two, so no other version deletes it just before Deno opens it.
  const [isFresh, isOld] = ["-mtime -1", "-mtime +1"];
  const isUsable = [
    `[ -O "$drafty_folder" ]`,
    `[ -O "$drafty_copy" ]`,
    // Deno would report a damaged copy with exit code 1, which means "key not found".
    `[ "$(LC_ALL=C find "$drafty_folder" ! \\( ${isPrivate} \\) -prune -o -name ${name} ${isFresh} -exec cksum {} +)" ` +
    `= "${await computeCksum(bundle)} $drafty_copy" ]`,
  ].join(" && ");
  const unpack = [
    `umask 077`,
    `mkdir -p "$drafty_folder"`,
    `[ -O "$drafty_folder" ]`,
    `[ -n "$(find "$drafty_folder" -prune ${isPrivate})" ]`,
    `find "$drafty_folder" -name 'quick-*.js*' ${isOld} -exec rm -f {} +`,
    // Another command may be reading the copy, so replace it by renaming.
    `{ tail -n 1 <"$0" | cut -c 3- | base64 -d | gzip -d; } >"$drafty_copy.$$"`,
    `[ ! -d "$drafty_copy" ]`,
    `mv -f "$drafty_copy.$$" "$drafty_copy"`,
  ].join(" && ");
  const findCopy = [
    `drafty_cache=\${DENO_DIR:-\${XDG_CACHE_HOME:-$HOME/.cache}}`,
    // Deno takes the path for a module specifier, which must be absolute and UTF-8, and resolves ".." as text.
    `case $drafty_cache/ in [!/]* | */../*) return 1 ;; *[!a-zA-Z0-9/._-]*) ` +
    `printf %s "$drafty_cache" | iconv -f UTF-8 -t UTF-8 >/dev/null || return ;; esac`,
    `drafty_folder=$drafty_cache/drafty`,
    `drafty_copy=$drafty_folder/${name}`,
    // Under sudo, the cache folder may be another user's.
    `[ -O "$drafty_cache" ] || return`,
    `drafty_is_usable || { (${unpack} || rm -f "$drafty_copy.$$"); drafty_is_usable; }`,
  ].join("; ");
  return {
    commands: [
      `drafty_is_usable() { ${isUsable}; }`,
      `drafty_find_copy() { ${findCopy}; }`,
      `for drafty_word do case $drafty_word in ${OTHER_WORDS.join("|")}) break ;; ${
        QUICK_WORDS.join("|")
      }) ` +
      `drafty_find_copy 2>/dev/null && drafty_preload=$drafty_copy; break ;; esac; done`,
    ],
    lastLine: `//${gzipSync(bundle).toString("base64")}\n`,
  };
}

/** Resolves to the checksum and size of `text` as printed by `cksum`, the only such program that POSIX requires. */
async function computeCksum(text: string): Promise<string> {
  const child = new Deno.Command("cksum", { stdin: "piped", stdout: "piped" }).spawn();
  await new Blob([text]).stream().pipeTo(child.stdin);
  return (await new Response(child.stdout).text()).trim();
}
