/**
 * `drafty queues` shows the depth and age of every queue that has messages.
 *
 * @module
 */
import { formatDuration } from "../../../diagnostics/explain/phrases.ts";
import { findQueues, readQueueJson } from "../../../formats/mod.ts";
import { EXIT_CODES } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { printable } from "../../formats/render.ts";
import { table } from "../../terminal/table.ts";
import type { ActionContext } from "./client_context.ts";
import { createStoreCalls } from "./store_access.ts";

export async function listQueues(context: ActionContext): Promise<number> {
  const { io, isJson } = context;
  const calls = createStoreCalls(context);
  const queues = [];
  for await (const keys of findQueues(calls)) queues.push(await readQueueJson(calls, keys, Date.now));
  const rows = queues.map(({ db, name, ready, delayed, claimed, age_ms: ageMs }) => {
    return [
      printable(db ?? "-"),
      printable(name),
      ready,
      delayed,
      claimed,
      ageMs === null ? "-" : formatDuration(ageMs),
    ];
  });
  if (isJson) io.out(jsonLine(queues));
  else if (rows.length === 0) io.out("no queued messages\n");
  else io.out(table(["db", "queue", "ready", "delayed", "claimed", "age"], rows, io));
  return EXIT_CODES.success;
}
