/**
 * Other programs that parts of the suite build, start and ask.
 *
 * @module
 */
import { fileURLToPath } from "node:url";

/** Where Debian's packages for Go have their sources, which are no modules. */
const GO_ENVIRONMENT = { GOPATH: "/usr/share/gocode", GO111MODULE: "off" };

/** Why a Go program with these packages cannot be built here, or undefined where it can. */
export async function goProblem(...packages: readonly string[]): Promise<string | undefined> {
  if (await outputOf("go", ["version"]) === undefined) return "go is not installed";
  for (const name of packages) {
    if (await outputOf("go", ["list", name], GO_ENVIRONMENT) === undefined) {
      return `the Go package ${name} is not installed`;
    }
  }
}

/** Builds the Go program in the folder `bench/NAME`. */
export async function buildGo(name: string, path: string): Promise<void> {
  const source = fileURLToPath(new URL(`../${name}/main.go`, import.meta.url));
  await run("go", ["build", "-o", path, source], GO_ENVIRONMENT);
}

/** What a program prints. Rejects if it fails. */
export async function run(
  program: string,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, { args: [...args], env }).output();
  if (!success) throw new Error(`${program} failed: ${new TextDecoder().decode(stderr)}`);
  return new TextDecoder().decode(stdout);
}

/** What a program prints, or undefined where it is missing or fails. */
export function outputOf(...call: Parameters<typeof run>): Promise<string | undefined> {
  return run(...call).catch(() => undefined);
}

/** Options as Go's programs take them. */
export function goFlags(options: Readonly<Record<string, string | number>>): string[] {
  return Object.entries(options).map(([name, value]) => `-${name}=${value}`);
}

/** A temporary folder, and servers that have their data there. All are gone at its end. */
export class Workshop implements AsyncDisposable {
  readonly folder = Deno.makeTempDirSync({ prefix: "drafty-bench-" });
  readonly #children: Deno.ChildProcess[] = [];

  constructor() {
    addEventListener("unload", this.#killAll);
  }

  start(program: string, args: readonly string[]): Deno.ChildProcess {
    const child = new Deno.Command(program, {
      args: [...args],
      stdin: "null",
      stdout: "null",
      stderr: "null",
    }).spawn();
    this.#children.push(child);
    return child;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    removeEventListener("unload", this.#killAll);
    this.#killAll();
    await Promise.all(this.#children.map(({ status }) => status));
    await Deno.remove(this.folder, { recursive: true });
  }

  readonly #killAll = (): void => {
    for (const child of this.#children) {
      try {
        child.kill("SIGKILL");
      } catch {
        // It has ended.
      }
    }
  };
}
