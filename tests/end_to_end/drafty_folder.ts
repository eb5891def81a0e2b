/**
 * A temporary directory with a `drafty` wrapper on the PATH, for running documented commands without a build.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { PERMISSIONS } from "../../tools/permissions.ts";
import { PROGRAM_PATH, shellLine } from "../support/processes/program.ts";
import { withoutWaitNotices } from "../support/cli/capture.ts";

const END_MARKER = "end of command output";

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
    // Readers run tasks from within their checkout.
    const toCheckout = shellLine(["cd", fileURLToPath(new URL("../../", import.meta.url))]);
    const deno = `#!/bin/sh\n[ "$1" = task ] && ${toCheckout}\nexec ${shellLine([Deno.execPath()])} "$@"\n`;
    Deno.writeTextFileSync(`${this.path}/bin/deno`, deno, { mode: 0o755 });
  }

  /** Starts a shell command in the background. */
  spawn(line: string): Deno.ChildProcess {
    return this.#command(["-c", `exec ${line}`], "null").spawn();
  }

  async run(line: string): Promise<{ code: number; text: string }> {
    const { code, stdout } = await this.#command(["-c", `{ ${line}\n} 2>&1`], "null", "piped").output();
    return { code, text: withoutWaitNotices(new TextDecoder().decode(stdout)) };
  }

  /** Starts a persistent shell, which keeps variables and background jobs between commands. */
  shell(): { type(line: string): Promise<string>; end(): Promise<void> } {
    const child = this.#command([], "piped", "piped").spawn();
    const writer = child.stdin.getWriter();
    const reader = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
    const type = async (line: string) => {
      await writer.write(new TextEncoder().encode(`${line}\necho "${END_MARKER}"\n`));
      let output = "";
      while (!output.endsWith(`${END_MARKER}\n`)) {
        const { done, value } = await reader.read();
        if (done) throw new Error(`the shell exited after ${line}: ${output}`);
        output += value;
      }
      return withoutWaitNotices(output.slice(0, -END_MARKER.length - 1));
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
    const env = { PATH: `${this.path}/bin:${Deno.env.get("PATH")}`, DRAFTY_PROMPT_HISTORY: "" };
    const all = args.length === 0 ? ["-c", "exec 2>&1; exec sh"] : args;
    return new Deno.Command("sh", { args: all, cwd: this.path, env, stdin, stdout, stderr: "null" });
  }
}
