/**
 * `drafty backup` saves the snapshot that a node streams from its memory.
 *
 * @module
 */
import { formatVersionstamp } from "../../../../packraft/mod.ts";
import { ClientError, runtimePlatform } from "../../../client/mod.ts";
import { readAge } from "../../../calls/mod.ts";
import { formatDuration } from "../../../observability/diagnostics/explain/phrases.ts";
import { decodeHeaderPage } from "../../../state_machine/mod.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { formatSize, formatTime } from "../../formats/render.ts";
import { Progress } from "../../terminal/progress.ts";
import type { ActionContext } from "../client/client_context.ts";
import { probeOptions } from "../client/client_targets.ts";
import { createStoreCalls } from "../client/store_access.ts";
import { openOutput } from "./text_files.ts";

/** A node sends the file's header, a page header and then the state's header page, each as one result. */
const HEADER_PAGE_CHUNK = 2;
const RECORD_TIMEOUT_MS = 30_000;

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
  const { leader } = await client.ping(probeOptions(context.args));
  const stale = context.args.flags.has("stale");
  if (leader === 0 && !stale && !isJson) {
    io.err("waiting for the cluster: no leader; if the quorum is lost, --stale saves one node's state\n");
  }
  await using output = await openOutput(path, io);
  using progress = new Progress(io, { log: true });
  let [bytes, chunkCount, writtenMs] = [0, 0, 0];
  let ageMs: number | undefined;
  let version = "";
  for await (
    const page of client.stream({ type: "BackupRequest", mode: stale ? "stale" : "any" }, "QueryResponse")
  ) {
    version ||= formatVersionstamp(page.appliedIndex);
    ageMs = readAge(page).ageMs;
    for (const chunk of page.results) {
      if (chunkCount++ === HEADER_PAGE_CHUNK) writtenMs = decodeHeaderPage(chunk).time.timeMs;
      // Blocking provides backpressure: the client would buffer the whole backup for a slow destination.
      output.writeSync(chunk);
      bytes += chunk.length;
    }
    progress.update(Math.floor(bytes / 1e6), "MB backed up");
  }
  await output.finish();
  // A stale backup may be arbitrarily old, so it must not silence the alert.
  const warning = stale ? describeStaleness(ageMs, writtenMs) : await recordBackup(context);
  if (isJson) {
    io.out(
      jsonLine({ ok: true, path, bytes, version, age_ms: ageMs ?? null, written_ms: writtenMs, warning }),
    );
  } else {
    io.err(`backed up ${formatSize(bytes)}, as of version ${version}\n`);
    if (warning !== undefined) io.err(`warning: ${warning}\n`);
  }
  return EXIT_CODES.success;
}

/** A node that has not reached a leader since it started knows only the time of its last entry. */
function describeStaleness(ageMs: number | undefined, writtenMs: number): string {
  if (ageMs === undefined && writtenMs === 0) {
    return "this node has applied no writes; try another with --node";
  }
  const age = formatDuration(ageMs ?? Math.max(0, Date.now() - writtenMs));
  const newest = writtenMs === 0 ? "" : `; its newest entry is from ${formatTime(writtenMs)}`;
  return `this backup may lack the writes of the last ${age}${newest}`;
}

/** Only the client knows that the file was saved. Returns a warning on failure, because the backup is still good. */
async function recordBackup(context: ActionContext): Promise<string | undefined> {
  try {
    await createStoreCalls(context).command("recordBackup", {}, {
      timeoutMs: Math.min(context.timeoutMs, RECORD_TIMEOUT_MS),
    });
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return `the backup is complete, but the cluster did not record its time: ${error.message}`;
  }
}
