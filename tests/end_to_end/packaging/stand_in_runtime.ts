/**
 * A stand-in for the runtime that `deno compile` downloads, for hosts that cannot download it.
 *
 * `deno compile` appends the program to whatever executable `DENORT_BIN` names. This one extracts the program again,
 * and runs it on the installed Deno with the embedded permissions and flags, as if it were standalone. That tests
 * drafty's side of a compiled build, but not Deno's runtime.
 *
 * @module
 */
import { assert } from "@std/assert";
import { readCompiledProgram } from "./compiled_program.ts";
import { shellLine } from "../../support/processes/program.ts";

/** `deno compile` accepts only a native executable. */
const RUNTIME = `#include <stdlib.h>
#include <unistd.h>
int main(int argc, char **argv) {
  setenv("DRAFTY_STAND_IN", realpath("/proc/self/exe", 0), 1);
  return execv(LAUNCHER, argv);
}
`;
const PRELOAD = `const executable = Deno.env.get("DRAFTY_STAND_IN");
Deno.env.delete("DRAFTY_STAND_IN");
Deno.execPath = () => executable;
Object.defineProperty(Deno, "build", { value: { ...Deno.build, standalone: true } });
`;
const RUN = [Deno.execPath(), "run", "--quiet", "--no-prompt"];

/** Whether `deno compile` produces a working executable here. */
export async function hasRealRuntime(folder: string): Promise<boolean> {
  await Deno.writeTextFile(`${folder}/probe.js`, "Deno.exit(42);");
  const args = ["compile", "--no-config", "--no-check", "probe.js"];
  if (!(await new Deno.Command(Deno.execPath(), { args, cwd: folder }).output()).success) return false;
  return (await new Deno.Command(`${folder}/probe`).output()).code === 42;
}

/** Returns the value for `DENORT_BIN`, which serves for one build. Needs Linux and a C compiler. */
export async function createStandInRuntime(folder: string): Promise<string> {
  const start = shellLine([`${folder}/start.sh`]);
  const extract = shellLine([...RUN, "--allow-all", import.meta.filename!, folder]);
  await Deno.writeTextFile(`${folder}/launcher`, `#!/bin/sh\n[ -f ${start} ] || ${extract}\n. ${start}\n`, {
    mode: 0o755,
  });
  await Deno.writeTextFile(`${folder}/runtime.c`, RUNTIME);
  const args = [`-DLAUNCHER=${JSON.stringify(`${folder}/launcher`)}`, "-o", "runtime", "runtime.c"];
  const { success, stderr } = await new Deno.Command("cc", { args, cwd: folder }).output();
  assert(success, new TextDecoder().decode(stderr));
  return `${folder}/runtime`;
}

function extractProgram(executable: string, folder: string): void {
  const { metadata, files } = readCompiledProgram(Deno.readFileSync(executable));
  for (const [name, text] of files) Deno.writeTextFileSync(`${folder}/${name}`, text);
  Deno.writeTextFileSync(`${folder}/standalone.js`, PRELOAD);
  const permissions = Object.entries(metadata.permissions).flatMap(([name, list]) =>
    Array.isArray(list) ? [`--${name.replace("_", "-")}${list.length === 0 ? "" : `=${list}`}`] : []
  );
  const command = [
    ...RUN,
    "--no-config",
    "--no-lock",
    ...permissions,
    `--v8-flags=${metadata.v8_flags.slice(1)}`, // the first stands for the program's name
    ...metadata.unstable_config.features.map((name) => `--unstable-${name}`),
    `--preload=${folder}/standalone.js`,
    `${folder}/${metadata.entrypoint_key}`,
  ];
  Deno.writeTextFileSync(`${folder}/start.sh`, `exec ${shellLine(command)} "$@"\n`);
}

if (import.meta.main) extractProgram(Deno.env.get("DRAFTY_STAND_IN")!, Deno.args[0]!);
