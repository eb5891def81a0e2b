/**
 * Finds the command line that runs this program again: from source, as a bundled script, or compiled.
 *
 * @module
 */
import { shellWord } from "./formats/shell_quoting.ts";

/** The permissions that a node of the demo and the console of a node need, and no others. */
const PERMISSIONS = [
  "--allow-env=DRAFTY_TLS_CA,DRAFTY_TLS_CERT,DRAFTY_TLS_KEY,DRAFTY_TOKEN,DRAFTY_TOKEN_FILE",
  "--allow-net",
  "--allow-read",
  "--allow-write",
  "--allow-sys=statfs,systemMemoryInfo",
];

/** A program and its arguments. */
export interface CommandLine {
  readonly program: string;
  readonly args: readonly string[];
}

/** The command line that runs drafty with `args`. */
export function selfCommand(args: readonly string[]): CommandLine {
  return commandOf(args, {
    isCompiled: Deno.build.standalone,
    execPath: Deno.execPath(),
    mainModule: Deno.mainModule,
  });
}

/**
 * The one file of this program, or the directories of its source. Not the one above these: keys may lie there. None if it
 * is compiled, or from the network.
 */
export function programPaths(): string[] {
  const { filename } = import.meta;
  if (Deno.build.standalone || filename === undefined) return [];
  const root = /^(.*)src\/cli\/self\.ts$/.exec(filename)?.[1];
  return root === undefined ? [filename] : [`${root}src`, `${root}packraft`];
}

/** What people type in this directory to run this program. Its arguments follow. */
export function typedCommand(): string {
  const { pathname } = new URL(Deno.mainModule);
  if (Deno.build.standalone) return typedPath(Deno.execPath());
  if (isScript(pathname)) return typedPath(decodeURIComponent(pathname));
  // People without Deno have got this one from npm.
  const deno = Deno.execPath().includes("/node_modules/") ? `npx --yes deno@${Deno.version.deno}` : "deno";
  return `${deno} task start`;
}

function typedPath(path: string): string {
  const here = `${Deno.cwd()}/`;
  return shellWord(path.startsWith(here) ? `./${path.slice(here.length)}` : path);
}

/**
 * Whether the path is a script. An executable script contains everything it needs, and has no extension that names its
 * language.
 */
function isScript(path: string): boolean {
  return !/\.[cm]?[jt]s$/.test(path);
}

/** The same for a program that runs in the way that `how` describes. */
export function commandOf(
  args: readonly string[],
  how: { readonly isCompiled: boolean; readonly execPath: string; readonly mainModule: string },
): CommandLine {
  if (how.isCompiled) return { program: how.execPath, args };
  const scriptFlags = isScript(new URL(how.mainModule).pathname)
    ? ["--no-config", "--no-lock", "--ext=js"]
    : [];
  const run = ["run", "--quiet", "--no-prompt", ...PERMISSIONS, ...scriptFlags, how.mainModule];
  return { program: how.execPath, args: [...run, ...args] };
}
