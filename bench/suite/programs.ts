/**
 * Builds and runs the external programs that the suite uses.
 *
 * @module
 */
import { fileURLToPath } from "node:url";

/** Debian installs Go libraries in GOPATH layout, not as modules. */
const GO_ENVIRONMENT = { GOPATH: "/usr/share/gocode", GO111MODULE: "off" };

/** Returns a message if Go or one of the packages is missing. */
export async function checkGoInstalled(...packages: readonly string[]): Promise<string | undefined> {
  if (await tryRun("go", ["version"]) === undefined) return "go is not installed";
  for (const name of packages) {
    if (await tryRun("go", ["list", name], GO_ENVIRONMENT) === undefined) {
      return `the Go package ${name} is not installed`;
    }
  }
}

/** Builds the Go program in the folder `bench/NAME`. */
export async function buildGo(name: string, path: string): Promise<void> {
  const source = fileURLToPath(new URL(`../${name}/main.go`, import.meta.url));
  await run("go", ["build", "-o", path, source], GO_ENVIRONMENT);
}

/** Resolves to the program's stdout. Rejects if it fails. */
export async function run(
  program: string,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, { args: [...args], env }).output();
  if (!success) throw new Error(`${program} failed: ${new TextDecoder().decode(stderr)}`);
  return new TextDecoder().decode(stdout);
}

/** Like `run`, but resolves to undefined if the program is missing or fails. */
export function tryRun(...call: Parameters<typeof run>): Promise<string | undefined> {
  return run(...call).catch(() => undefined);
}

export function goFlags(options: Readonly<Record<string, string | number>>): string[] {
  return Object.entries(options).map(([name, value]) => `-${name}=${value}`);
}

/** Child processes and their temporary directory. Disposing kills them and removes it. */
export class ProcessGroup implements AsyncDisposable {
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
        // Already exited.
      }
    }
  };
}
