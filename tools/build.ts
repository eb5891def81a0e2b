/**
 * `deno task build`: makes `./drafty`, one executable file.
 *
 * `deno compile` makes it where the runtime for compiled programs can be had: it comes from Deno's own server unless
 * it is in the cache or named by DENORT_BIN. Where it cannot, the file is a script that carries the bundled program
 * and starts the Deno that built it, by its absolute path, else the one on the PATH. For a platform that is named there is
 * no such script: `docs/releasing.md`.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { shellQuoted } from "../src/cli/formats/shell_quoting.ts";
import { OLDEST_DENO } from "../src/platform/deno/deno_version.ts";
import { VERSION } from "../src/version.ts";
import { PERMISSIONS } from "./permissions.ts";

const PROGRAM = fileURLToPath(new URL("../drafty.ts", import.meta.url));
const COMPILE_LIMIT_MS = 120_000;
const EXIT_INTERNAL = 70;

if (import.meta.main) {
  try {
    const [output = "drafty", target] = Deno.args;
    await (target === undefined ? build(output) : compileFor(target, output));
  } catch (error) {
    // What Deno said of its own trouble is enough: where we were in this file helps nobody.
    console.error(`drafty was not built: ${error instanceof Error ? error.message.trim() : error}`);
    Deno.exit(EXIT_INTERNAL);
  }
}

/** Builds `output`. Tells on stdout what it is. */
export async function build(output: string): Promise<void> {
  // A running node keeps its old file; writing into it would change the program under its feet.
  const unfinished = `${output}.unfinished`;
  if (output.endsWith(".js")) {
    await Deno.writeTextFile(unfinished, await bundled());
    await Deno.rename(unfinished, output);
    return console.log(`${output}: the program alone, for deno run with the permissions that you give it`);
  }
  const compiled = await run(["compile", ...compileArguments(unfinished)]);
  if (compiled.ok) {
    console.log(`${output}: compiled, needs nothing else on the machine`);
  } else {
    console.log(`deno compile is not possible here: ${reasonOf(compiled.stderr)}`);
    await writeScript(unfinished);
    console.log(`${output}: one file that carries the program and is run by ${Deno.execPath()}`);
  }
  await Deno.chmod(unfinished, 0o755);
  await Deno.rename(unfinished, output);
}

/** Compiles for another platform, or this one: `deno task build drafty-arm aarch64-unknown-linux-gnu`. */
async function compileFor(target: string, output: string): Promise<void> {
  const { ok, stderr } = await run(["compile", "--target", target, ...compileArguments(output)]);
  if (!ok) throw new Error(`deno compile is not possible for ${target}: ${reasonOf(stderr)}`);
  console.log(`${output}: compiled for ${target}`);
}

/** What `deno compile` is told. Of the npm packages only those go in that the program imports: tests have others. */
export function compileArguments(output: string): string[] {
  const flags = ["--quiet", "--no-check", "--no-prompt", "--unstable-kv", "--exclude-unused-npm"];
  return [...flags, ...PERMISSIONS, "--deny-import", "--output", output, PROGRAM];
}

/** The program in one file. */
async function bundled(): Promise<string> {
  const bundle = await Deno.makeTempFile({ suffix: ".js" });
  try {
    const { ok, stderr } = await run([
      "bundle",
      "--quiet",
      "--platform",
      "deno",
      "--output",
      bundle,
      PROGRAM,
    ]);
    if (!ok) throw new Error(`deno bundle failed: ${stderr}`);
    return withLazyRequire(await Deno.readTextFile(bundle));
  } finally {
    await Deno.remove(bundle);
  }
}

/** A file that is a shell script to the shell and a program to Deno: to the latter its head is two comments. */
async function writeScript(path: string): Promise<void> {
  const deno = shellQuoted(Deno.execPath());
  const flags = [
    "run",
    "--quiet",
    "--no-config",
    "--no-lock",
    "--no-prompt",
    "--unstable-kv",
    ...PERMISSIONS,
    "--ext=js",
  ];
  await Deno.writeTextFile(path, `#!/bin/sh\n//bin/true; ${launcher(deno, flags)}\n${await bundled()}`);
}

/**
 * The shell's part, on one line. Where Deno cannot start it would end with 1 by itself, and 1 is an answer of drafty's
 * ("no such key"): what can be known before is said here, with the exit code for "not your doing".
 */
function launcher(deno: string, flags: readonly string[]): string {
  return [
    // To start Deno takes longer than all else that this question costs.
    `[ "$*" = --version ] && echo 'drafty ${VERSION}' && exit`,
    `fail() { echo "drafty: $1" >&2; exit ${EXIT_INTERNAL}; }`,
    `[ -n "$(pwd -P 2>/dev/null)" ] || fail 'the current directory has been deleted; go to another one'`,
    // A limit on the size of files is a full disk to a node, and the end of a process that does not say so beforehand.
    `trap '' XFSZ`,
    // A node serves on though it writes to a terminal in the background, after `stty tostop`. Commands of the client obey it.
    `case "$1" in serve | --*) trap '' TTOU ;; esac`,
    `D=${deno}`,
    // From 2.2 on Deno can parse the program, which then says itself what it needs.
    `[ -x "$D" ] || { D=deno; case "$(deno --version 2>/dev/null)" in "deno 2."[2-9].* | "deno 2."??.*) ;; ` +
    `*) fail 'it needs Deno ${OLDEST_DENO} or later, which is not on the PATH (npm install -g deno), nor where it was built' ;; esac; }`,
    // Only a blocked SIGUSR1 keeps Deno from opening its inspector. `lock` and `elect` must receive it to forward it.
    `drafty_mask='env --block-signal=USR1'`,
    `case " $* " in " serve "* | " --"*) ;; *" lock "* | *" elect "*) drafty_mask= ;; esac`,
    // env would take such a path for an assignment, and only GNU env has the option.
    `case "$D" in *=*) drafty_mask= ;; esac`,
    `$drafty_mask true 2>/dev/null || drafty_mask=`,
    `exec $drafty_mask "$D" ${flags.join(" ")} "$0" "$@"`,
  ].join("; ");
}

/**
 * The bundler's `require` loads Deno's whole Node layer when the program starts, for a table that most calls never draw.
 * This one loads a module when it is asked for: it halves the time of `drafty --version`.
 */
function withLazyRequire(bundle: string): string {
  return bundle
    .replace(/^import \{ createRequire as __deno_internal_createRequire \} from "node:module";\n/m, "")
    .replace("__deno_internal_createRequire(import.meta.url)", "(name) => process.getBuiltinModule(name)");
}

async function run(args: string[]): Promise<{ ok: boolean; stderr: string }> {
  const child = new Deno.Command(Deno.execPath(), {
    args,
    stdout: "null",
    stderr: "piped",
    env: { NO_COLOR: "1" },
    signal: AbortSignal.timeout(COMPILE_LIMIT_MS),
  });
  const { success, stderr } = await child.output();
  return { ok: success, stderr: new TextDecoder().decode(stderr) };
}

/** The most telling line of Deno's complaint. */
function reasonOf(stderr: string): string {
  const [complaint = ""] = stderr.split("Stack backtrace:");
  const lines = complaint.split("\n").map((line) => line.trim()).filter((line) => line !== "");
  const line = lines.find((line) => line.includes("denort")) ??
    (lines.includes("Caused by:") ? lines.at(-1) : lines[0]) ?? "no reason was given";
  return line.replace(/^\d+: /, ""); // its number in a list of causes
}
