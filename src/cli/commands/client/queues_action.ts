/**
 * `drafty queues` shows the depth and age of every queue that has messages.
 *
 * @module
 */
import { QUEUE_DATABASE } from "../../../../packraft/mod.ts";
import { readQueueStats, type StoreCalls } from "../../../client/mod.ts";
import { formatDuration } from "../../../diagnostics/explain/phrases.ts";
import { QueueKeys } from "../../../encodings/mod.ts";
import { EXIT_CODES } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { printable } from "../../formats/render.ts";
import { table } from "../../terminal/table.ts";
import type { ActionContext } from "./client_context.ts";
import { createStoreCalls } from "./store_access.ts";

const UNBOUNDED: Uint8Array = new Uint8Array();

export async function listQueues(context: ActionContext): Promise<number> {
  const { io, isJson } = context;
  const calls = createStoreCalls(context);
  const queues = [];
  for await (const keys of findQueues(calls)) {
    const { readySince, ...counts } = await readQueueStats(calls, keys);
    const ageMs = readySince === undefined ? null : Math.max(0, Date.now() - readySince.getTime());
    queues.push({ db: keys.database || null, name: keys.name, ...counts, age_ms: ageMs });
  }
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

async function* findQueues(calls: StoreCalls): AsyncGenerator<QueueKeys> {
  for (let from = UNBOUNDED;;) {
    const range = { from, before: UNBOUNDED, limit: 1, reverse: false, select: "keys" } as const;
    const { ranges } = await calls.read({ database: QUEUE_DATABASE, ranges: [range] });
    const first = ranges[0]?.entries[0];
    if (first === undefined) return;
    const keys = QueueKeys.parse(first.key);
    yield keys;
    from = keys.end;
  }
}
