/**
 * Keeps SIGHUP ignored under `nohup`. Once any signal has a listener, Deno installs a SIGHUP handler
 * too, and a hangup would then end the process.
 *
 * @module
 */
import { IS_WINDOWS, onSignal } from "../platform/operating_system.ts";
import { environmentVariable } from "./environment.ts";

/** Whether this process was started with SIGHUP ignored. */
export let isHangupIgnored = false;

/** Call it before any other signal gets a listener. */
export function keepHangupIgnored(): void {
  // The launcher script checks first, since Deno adds a listener of its own if loading takes half a second.
  const fromLauncher = environmentVariable("DRAFTY_NOHUP");
  if (fromLauncher) Deno.env.delete("DRAFTY_NOHUP");
  // PID 1 must listen for SIGTERM first; see `stop_signals.ts`.
  isHangupIgnored = Deno.pid !== 1 && (fromLauncher ? fromLauncher === "yes" : doesChildSurviveHangup());
  if (isHangupIgnored) onSignal("SIGHUP", () => {});
}

function doesChildSurviveHangup(): boolean {
  const { state } = Deno.permissions.querySync({ name: "run", command: "/bin/sh" });
  if (IS_WINDOWS || state !== "granted") return false;
  try {
    return new Deno.Command("/bin/sh", { args: ["-c", "kill -s HUP $$"] }).outputSync().success;
  } catch {
    return false; // no shell, or the process limit is reached
  }
}
