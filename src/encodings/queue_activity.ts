/**
 * A queue's counts of completed and failed jobs: in total, and for each minute of the last hour.
 *
 * @module
 */
import { ACTIVITY_MINUTES, type OutcomeCounts, type QueueActivity } from "../../packraft/mod.ts";

const MINUTE_MS = 60_000;
const NO_OUTCOMES: OutcomeCounts = { completed: 0, failedAttempts: 0 };
export const NO_ACTIVITY: QueueActivity = { total: NO_OUTCOMES, lastMinute: 0, minutes: [] };

export function addOutcomes(activity: QueueActivity, added: OutcomeCounts, wallMs: number): QueueActivity {
  const lastMinute = findCurrentMinute(activity, wallMs);
  const elapsed = lastMinute - activity.lastMinute;
  const minutes: OutcomeCounts[] = elapsed >= 0 && elapsed < ACTIVITY_MINUTES
    ? [...Array(elapsed).fill(NO_OUTCOMES), ...activity.minutes].slice(0, ACTIVITY_MINUTES)
    : [];
  minutes[0] = sum(minutes[0] ?? NO_OUTCOMES, added);
  return { total: sum(activity.total, added), lastMinute, minutes };
}

/** Every minute of the hour up to `wallMs`, oldest first. */
export function listMinutes(
  activity: QueueActivity,
  wallMs: number,
): (OutcomeCounts & { startMs: number })[] {
  const firstMinute = findCurrentMinute(activity, wallMs) - ACTIVITY_MINUTES + 1;
  return Array.from({ length: ACTIVITY_MINUTES }, (_, offset) => {
    const minute = firstMinute + offset;
    return { startMs: minute * MINUTE_MS, ...activity.minutes[activity.lastMinute - minute] ?? NO_OUTCOMES };
  });
}

/**
 * Returns the minute, counted from the Unix epoch, in which to record activity at `wallMs`. If the clock is
 * less than an hour behind `lastMinute`, the result stays `lastMinute`. If it was set back further, the
 * result follows the clock.
 */
function findCurrentMinute({ lastMinute }: QueueActivity, wallMs: number): number {
  const minute = Math.floor(wallMs / MINUTE_MS);
  return lastMinute - minute < ACTIVITY_MINUTES ? Math.max(minute, lastMinute) : minute;
}

function sum(a: OutcomeCounts, b: OutcomeCounts): OutcomeCounts {
  return { completed: a.completed + b.completed, failedAttempts: a.failedAttempts + b.failedAttempts };
}
