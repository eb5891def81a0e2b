/**
 * `drafty backup` saves the snapshot that a node streams from its memory.
 *
 * @module
 */
import { formatVersionstamp } from "../../../../packraft/mod.ts";
import { runtimePlatform } from "../../../client/mod.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { formatSize } from "../../formats/render.ts";
import { Progress } from "../../terminal/progress.ts";
import type { ActionContext } from "../client/client_context.ts";
import { probeOptions } from "../client/client_targets.ts";
import { openOutput } from "./text_files.ts";

export async function backUp(context: ActionContext, [path = "-"]: readonly string[]): Promise<number> {
  const { client, io, isJson } = context;
  if (path === "-" && isJson) {
    throw new UsageError(
      "--json cannot be used when backing up to standard output; omit it or specify a file",
    );
  }
  if (path === "-" && io.columns !== undefined) {
    throw new UsageError(
      "a backup is binary and standard output is a terminal; redirect it or specify a file",
    );
  }
  runtimePlatform().expectMany?.(); // loads the native CRC-32
  // Fail fast if no node is reachable.
  await client.ping(probeOptions(context.args));
  await using output = await openOutput(path, io);
  using progress = new Progress(io, { log: true });
  let bytes = 0;
  let version = "";
  for await (const page of client.stream({ type: "BackupRequest", mode: "any" }, "QueryResponse")) {
    version ||= formatVersionstamp(page.appliedIndex);
    for (const chunk of page.results) {
      // Blocking provides backpressure: the client would buffer the whole backup for a slow destination.
      output.writeSync(chunk);
      bytes += chunk.length;
    }
    progress.update(Math.floor(bytes / 1e6), "MB backed up");
  }
  await output.finish();
  if (isJson) io.out(jsonLine({ ok: true, path, bytes, version }));
  else io.err(`backed up ${formatSize(bytes)}, as of version ${version}\n`);
  return EXIT_CODES.success;
}
