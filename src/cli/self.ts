/**
 * Builds the command line that reinvokes drafty, whether it runs from source, bundled or compiled.
 *
 * @module
 */
import { shellWord } from "./formats/shell_quoting.ts";
import { withSlashes } from "../config/paths.ts";
import { TESTED_DENO } from "../platform/deno_version.ts";
import { IS_WINDOWS } from "../platform/operating_system.ts";

/** The minimal permissions for demo nodes and the attached console. */
const PERMISSIONS = [
  "--allow-env=DRAFTY_TLS_CA,DRAFTY_TLS_CERT,DRAFTY_TLS_KEY,DRAFTY_TOKEN,DRAFTY_TOKEN_FILE",
  "--allow-net",
  "--allow-read",
  "--allow-write",
  "--allow-sys=statfs,systemMemoryInfo",
];

/**
 * The V8 flags that drafty runs with. Without the first three, V8 discards the optimized code of an idle
 * node, and the next burst of requests runs cold.
 *
 * The last bounds garbage. V8 sizes its heap for the host rather than the container, and on a large host lets
 * it grow to four times its live size between full collections. See `docs/operating/memory.md` for the
 * consequences.
 *
 * Every command uses all of them, because V8's code cache is valid for only one set of flags.
 */
export const V8_FLAGS =
  "--v8-flags=--no-memory-reducer,--retain-maps-for-n-gc=1000000,--no-flush-bytecode,--heap-growing-percent=30";
/**
 * Enables the quick bundle's compile hint. Deno refuses to start with a flag that its V8 lacks, and 2.9.5
 * lacks this one. So the shell launcher adds it only for the tested version, and so does `selfCommand`.
 */
export const COMPILE_HINTS_FLAG = "--v8-flags=--compile-hints-magic";
const HINT_FLAGS = Deno.version.deno === TESTED_DENO && !IS_WINDOWS ? [COMPILE_HINTS_FLAG] : [];

export interface CommandLine {
  readonly program: string;
  readonly args: readonly string[];
}

/** The command line that runs drafty with `args`. */
export function selfCommand(args: readonly string[]): CommandLine {
  return buildSelfCommand(args, {
    isCompiled: Deno.build.standalone,
    execPath: Deno.execPath(),
    mainModule: Deno.mainModule,
  });
}

/** The shell command that runs drafty from the current directory, for use in instructions. */
export function displayCommand(): string {
  const { pathname } = new URL(Deno.mainModule);
  if (Deno.build.standalone) return displayPath(withSlashes(Deno.execPath()));
  // On Windows, the main module looks like /C:/shop/drafty.bundle. Users run the launcher next to it, which
  // has the same name without ".bundle".
  const launcher = /^\/(.*)\.bundle$/.exec(decodeURIComponent(pathname))?.[1];
  if (launcher !== undefined) {
    return launcher.includes("/node_modules/") ? "npx --no-install drafty" : displayPath(launcher);
  }
  if (isScript(pathname)) return displayPath(decodeURIComponent(pathname));
  // `deno install -g` runs the source with a copy of `deno.json`, so there may be no task to run here.
  const clone = withSlashes(Deno.realPathSync(new URL(".", Deno.mainModule))).replace(/\/?$/, "/");
  if (!`${withSlashes(Deno.cwd())}/`.startsWith(clone)) return "drafty";
  // If Deno came from npm, it may not be on the PATH.
  const deno = withSlashes(Deno.execPath()).includes("/node_modules/")
    ? `npx --yes deno@${Deno.version.deno}`
    : "deno";
  return `${deno} task start`;
}

function displayPath(path: string): string {
  const here = `${withSlashes(Deno.cwd())}/`;
  return shellWord(path.startsWith(here) ? `./${path.slice(here.length)}` : path);
}

/**
 * Whether the main module at `path` is the self-contained executable bundle, which is recognized by having no
 * JavaScript or TypeScript file extension.
 */
function isScript(path: string): boolean {
  return !/\.[cm]?[jt]s$/.test(path);
}

/** Like {@linkcode selfCommand}, for an explicit runtime. */
export function buildSelfCommand(
  args: readonly string[],
  runtime: { readonly isCompiled: boolean; readonly execPath: string; readonly mainModule: string },
): CommandLine {
  if (runtime.isCompiled) return { program: runtime.execPath, args };
  const scriptFlags = isScript(new URL(runtime.mainModule).pathname)
    ? ["--no-config", "--no-lock", V8_FLAGS, "--ext=js", ...HINT_FLAGS]
    : [];
  const run = ["run", "--quiet", "--no-prompt", ...PERMISSIONS, ...scriptFlags, runtime.mainModule];
  return { program: runtime.execPath, args: [...run, ...args] };
}
