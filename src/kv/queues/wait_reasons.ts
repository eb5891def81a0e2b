/**
 * Why a job has not started. It asks the parts that decide which job starts, and has no rule of its own.
 *
 * @module
 */
import type { WaitReport } from "../../../packraft/mod.ts";
import { isSameId, type JobLocation } from "../../encodings/mod.ts";
import { isIsolatingSuspects } from "./suspects.ts";
import type { StartLimits } from "./limits.ts";
import { isPending } from "./outcomes.ts";
import type { State } from "./space.ts";
import type { StoredQueue } from "./stored_queue.ts";
import { readAfter } from "./waits.ts";

type Reason = Pick<WaitReport, "reason"> & Partial<WaitReport>;

const NO_DETAILS = { scope: "queue", pausedUntilMs: 0, keys: [], ahead: [] } as const;

/** Returns undefined for a job that is claimed or has failed. */
export function explainWait(
  state: State,
  queue: StoredQueue,
  location: JobLocation,
): WaitReport | undefined {
  if (location.section === "claimed" || location.section === "failed") return undefined;
  const reason = location.section === "delayed"
    ? explainDelay(state, queue, location)
    : explainReady(queue, location);
  return { ...NO_DETAILS, ...reason };
}

function explainDelay(state: State, queue: StoredQueue, location: JobLocation): Reason {
  const after = readAfter(queue.entries, location.id);
  if (after === undefined) {
    return { reason: queue.readDeliveries(location).failureCount > 0 ? "retry" : "delay" };
  }
  return { reason: "outcomes", keys: after.keys.filter((key) => isPending(state, queue.keys.database, key)) };
}

/** Of several reasons, this names one that may need an operator before one that ends by itself. */
function explainReady(queue: StoredQueue, location: JobLocation): Reason {
  const controls = queue.readControls(location);
  const holds = [explainHold("queue", queue.limits), explainHold("tenant", queue.findTenantLimits(controls))];
  const pause = holds.find((hold) => hold?.reason === "pause");
  if (pause !== undefined) return pause;
  if (controls?.group.length) {
    const subqueues = queue.findSubqueues(controls.tenant);
    const head = subqueues.findHead(controls);
    if (head !== undefined && !isSameId(head.id, location.id)) {
      return { reason: "group", ahead: [{ ...head.id, state: head.state }] };
    }
    if (!subqueues.canStart(controls)) return { reason: "concurrency", scope: "group" };
  }
  const limit = holds.findLast((hold) => hold !== undefined);
  if (limit !== undefined) return limit;
  // A job stays among the suspects if its lapses are withdrawn while it is ready.
  const isSuspect = controls && location.section === "subqueued"
    ? queue.findSubqueues(controls.tenant).isReadySuspect(controls, location.id)
    : location.section === "suspect";
  if (isSuspect) return { reason: "suspect" };
  if (isIsolatingSuspects(queue)) return { reason: "isolation" };
  return { reason: queue.wakeups.hasWorkers ? "turn" : "worker" };
}

function explainHold(scope: "queue" | "tenant", limits: StartLimits | undefined): Reason | undefined {
  return limits?.hold && { reason: limits.hold, scope, pausedUntilMs: limits.pausedUntilMs };
}
