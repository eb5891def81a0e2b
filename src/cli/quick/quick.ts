/**
 * The entry point of the quick bundle, which a built drafty runs before `drafty.ts` if the arguments seem to
 * name a client command. It runs that command and exits, so that Deno never reads the whole program.
 *
 * For any other command line, including a request for help or a mistake, it does nothing, and the whole
 * program then starts as usual. Help and suggestions therefore cover all commands.
 *
 * @module
 */
import { deferCodeGeneration } from "../../../packraft/mod.ts";
import { runtimePlatform } from "../../client/mod.ts";
import { requireDenoVersion } from "../../platform/deno_version.ts";
import type { Invocation } from "../command.ts";
import { parseCommandLine } from "../command_line.ts";
import { dispatch, reportError, requireUtf8 } from "../dispatch.ts";
import { keepHangupIgnored } from "../hangup.ts";
import { closeInspectorOnSignal } from "../inspector.ts";
import { startLightTimer } from "../light_timer.ts";
import { processIo } from "../terminal/io.ts";
import { isNodeId } from "../values.ts";
import { QUICK_COMMANDS } from "./quick_commands.ts";

/** More records than a short command encodes and decodes. */
const SHORT_COMMAND_RECORDS = 100;

const invocation = await parseQuickCommand(Deno.args);
if (invocation !== undefined) {
  keepHangupIgnored();
  closeInspectorOnSignal();
  runtimePlatform().after = startLightTimer; // every client in this process shares that platform
  deferCodeGeneration(SHORT_COMMAND_RECORDS);
  const io = processIo();
  Deno.exit(await dispatch(invocation, io).catch((error) => reportError(error, Deno.args, io)));
}

/** Resolves to undefined unless `args` are a valid call of a quick command. Has no side effects. */
async function parseQuickCommand(args: readonly string[]): Promise<Invocation | undefined> {
  // The parser accepts "2 get k" for the REPL, but `main.ts` rejects it.
  if (isNodeId(args[0] ?? "")) return undefined;
  try {
    requireUtf8(args);
    requireDenoVersion();
    const parsed = await parseCommandLine(QUICK_COMMANDS, args);
    return "topic" in parsed ? undefined : parsed;
  } catch {
    return undefined; // the whole program finds the same error, and reports it
  }
}
