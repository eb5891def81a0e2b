/** Runs the command line of `deno task sim`, in this process or in a new one. */
import { main } from "../../sim/cli/main.ts";
import { capture, type Captured } from "../support/cli/capture.ts";

export function runSim(...args: string[]): Promise<Captured> {
  return capture(main, {}, args);
}

export function simCommand(...args: string[]): Deno.Command {
  const entry = import.meta.resolve("../../sim/cli/main.ts");
  return new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--no-prompt", "--allow-read", "--allow-write", "--allow-run", entry, ...args],
    stdout: "piped",
    stderr: "piped",
  });
}
