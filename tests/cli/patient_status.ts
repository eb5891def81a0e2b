/**
 * The command line of `capture.ts`, for `status`. That gives a node a second at most, whatever `--timeout` says, and a
 * busy machine may need more. So here it asks by a clock that waits for every answer.
 */
import { CLIENT_COMMANDS } from "../../src/cli/client_commands.ts";
import type { ActionContext } from "../../src/cli/client_context.ts";
import { status } from "../../src/cli/status_command.ts";
import { PatientTime } from "../client/fake_time.ts";
import * as capture from "./capture.ts";

export const run: typeof capture.run = (...args) => runWith({}, ...args);

export const runWith: typeof capture.runWith = async (surroundings, ...args) => {
  const command = CLIENT_COMMANDS.find(({ name }) => name === "status");
  if (command === undefined) throw new Error("the client has no command status");
  const { load } = command;
  Object.assign(command, { load: () => Promise.resolve(patientStatus) });
  try {
    return await capture.runWith(surroundings, ...args);
  } finally {
    Object.assign(command, { load });
  }
};

function patientStatus(context: ActionContext): Promise<number> {
  const platform = new PatientTime();
  return platform.during(status({ ...context, credentials: { ...context.credentials, platform } }));
}
