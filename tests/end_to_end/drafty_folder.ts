/**
 * A folder in which `drafty` can be typed as documents have it, without a build of its own.
 *
 * @module
 */
import { PERMISSIONS } from "../../tools/permissions.ts";
import { PROGRAM_PATH, shellLine } from "../chaos/program.ts";

const END = "that was it";

export class DraftyFolder implements AsyncDisposable {
  readonly path = Deno.makeTempDirSync({ prefix: "drafty-typed-" });

  constructor() {
    const command = shellLine([
      Deno.execPath(),
      "run",
      "--quiet",
      "--no-check",
      ...PERMISSIONS,
      PROGRAM_PATH,
    ]);
    const program = `#!/bin/sh\nexec ${command} "$@"\n`;
    Deno.mkdirSync(`${this.path}/bin`);
    Deno.writeTextFileSync(`${this.path}/bin/drafty`, program, { mode: 0o755 });
  }

  /** Begins what is typed, and leaves it to itself. */
  spawn(line: string): Deno.ChildProcess {
    return this.#command(["-c", `exec ${line}`], "null").spawn();
  }

  async run(line: string): Promise<{ code: number; text: string }> {
    const { code, stdout } = await this.#command(["-c", `{ ${line}\n} 2>&1`], "null", "piped").output();
    return { code, text: new TextDecoder().decode(stdout) };
  }

  /** A shell that stays, with its variables and what it has in the background. */
  shell(): { type(line: string): Promise<string>; end(): Promise<void> } {
    const child = this.#command([], "piped", "piped").spawn();
    const writer = child.stdin.getWriter();
    const reader = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
    const type = async (line: string) => {
      await writer.write(new TextEncoder().encode(`${line}\necho "${END}"\n`));
      let said = "";
      while (!said.endsWith(`${END}\n`)) {
        const { done, value } = await reader.read();
        if (done) throw new Error(`the shell ended after ${line}: ${said}`);
        said += value;
      }
      return said.slice(0, -END.length - 1);
    };
    const end = async () => {
      await writer.write(new TextEncoder().encode("kill -9 $! 2> /dev/null\n")).catch(() => {});
      await writer.close().catch(() => {});
      await reader.cancel();
      await child.status;
    };
    return { type, end };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return Deno.remove(this.path, { recursive: true });
  }

  #command(args: string[], stdin: "null" | "piped", stdout: "null" | "piped" = "null"): Deno.Command {
    const env = { PATH: `${this.path}/bin:${Deno.env.get("PATH")}`, DRAFTY_HISTORY: "" };
    const all = args.length === 0 ? ["-c", "exec 2>&1; exec sh"] : args;
    return new Deno.Command("sh", { args: all, cwd: this.path, env, stdin, stdout, stderr: "null" });
  }
}
