/**
 * The command line of `capture.ts`, for `status` and `explain`. They give a node a second, and a busy machine may need
 * more. So here they ask by a clock that waits for every answer.
 */
import { PatientTime } from "../client/fake_time.ts";
import * as capture from "./capture.ts";

export const run: typeof capture.run = (...args) => runWith({}, ...args);

export const runWith: typeof capture.runWith = (surroundings, ...args) => {
  const platform = new PatientTime();
  return platform.during(capture.runWith({ ...surroundings, platform }, ...args));
};
