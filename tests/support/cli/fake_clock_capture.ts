/**
 * A variant of `capture.ts` for `status` and `explain`. Their one-second timeout is too short on a busy host,
 * so they run on a fake clock that stops while a connection is open.
 */
import { IdleAdvancingTime } from "../client/fake_time.ts";
import * as capture from "./capture.ts";

export const run: typeof capture.run = (...args) => runWith({}, ...args);

export const runWith: typeof capture.runWith = (overrides, ...args) => {
  const platform = new IdleAdvancingTime();
  return platform.during(capture.runWith({ ...overrides, platform }, ...args));
};
