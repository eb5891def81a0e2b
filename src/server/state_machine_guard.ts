/**
 * Keeps two nodes of one program from sharing a state machine. Each would apply every command to it, and since they
 * would have one state, they might never find it different.
 *
 * @module
 */
import { ConfigError } from "../config/mod.ts";
import type { NodeOptions, RunningNode } from "../node/mod.ts";

/** The node of each machine that is in use. */
const users = new WeakMap<object, number>();

/** Starts a node, and holds its machine until it has ended. */
export async function withOwnMachine(
  { machine, node }: NodeOptions,
  start: () => Promise<RunningNode>,
): Promise<RunningNode> {
  if (machine === undefined) return await start();
  const user = users.get(machine);
  if (user !== undefined) {
    const problem = `machine is the object that node ${user} uses already; give each node a new one`;
    throw new ConfigError("startNode", problem, { field: "machine" });
  }
  users.set(machine, node);
  try {
    const running = await start();
    void running.ended.then(() => users.delete(machine));
    return running;
  } catch (error) {
    users.delete(machine);
    throw error;
  }
}
