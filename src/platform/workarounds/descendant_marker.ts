/**
 * What a program's descendants inherit, so that they can be found after their parent has exited: an
 * environment variable, and an open file as with flock(1). Either is often lost, by a process that sets its
 * title or closes its descriptors, but rarely both.
 *
 * @module
 */

/** Deno's undocumented option for a child's descriptors from 3 on. */
const EXTRA_STDIO: symbol | undefined = Reflect.get(Deno, Reflect.get(Deno, "internal"))?.kExtraStdio;

export class DescendantMarker {
  /** The variable's name. It is unique, so that nested locks don't overwrite it. */
  readonly variable: string = `DRAFTY_GUARD_${crypto.randomUUID().replaceAll("-", "")}`;
  readonly #descriptor: number | undefined = Deno.build.os === "linux" ? openUnnamedFile() : undefined;

  /** The options of `Deno.Command` that give the program the file, as descriptor 3. */
  get programOptions(): object {
    return this.#passAfter([]);
  }

  /** The options for a shell that runs `walk_marked`. It gets descriptor 4, so it is not found itself. */
  get searchOptions(): object {
    return this.#passAfter(["null"]);
  }

  #passAfter(others: readonly string[]): object {
    return EXTRA_STDIO && this.#descriptor ? { [EXTRA_STDIO]: [...others, this.#descriptor] } : {};
  }
}

/** Returns undefined if there is no writable temporary directory, as in some containers. */
function openUnnamedFile(): number | undefined {
  try {
    const path = Deno.makeTempFileSync({ prefix: "drafty-lock-" });
    const descriptor = process.getBuiltinModule("node:fs").openSync(path, "r");
    Deno.removeSync(path);
    return descriptor;
  } catch {
    return undefined;
  }
}
