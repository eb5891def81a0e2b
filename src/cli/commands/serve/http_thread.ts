/**
 * Starts the thread of a node's HTTP port. That thread begins with this same file.
 *
 * Only the program does this. In the bundle of somebody who embeds a node, "this file" is his whole program.
 *
 * @module
 */
import { type Channel, type OpenDoor, openDoor, openDoorIn, serveDoor } from "../../../server/mod.ts";
import { VERSION } from "../../../version.ts";
import { clusterAdviceOf } from "../../hints.ts";
import { programPaths } from "../../self.ts";

const THREAD_NAME = "drafty-http";

/** Where no thread can be had, the port is opened without one, and the log says why. */
export async function startHttpThread(): Promise<OpenDoor> {
  const thread = await loadThread();
  return async (plan, node, advise) => {
    const outcome = typeof thread === "string" ? thread : await openDoorIn(thread, plan, node).catch(String);
    if (typeof outcome !== "string") return outcome;
    // If the port is in use, this throws the error for that.
    const door = await openDoor(plan, node, advise);
    node.tell(`has no thread for its HTTP port, so a flood there can hold it up: ${outcome}`, {
      level: "warn",
    });
    return door;
  };
}

/**
 * Resolves to the thread, or to the reason why there is none. It ends with the process only: Deno can panic if it ends a
 * thread that still has connections.
 */
async function loadThread(): Promise<Worker | string> {
  // The node has given up the permission to import.
  if (import.meta.url.startsWith("http")) return "its program comes from the network; run it from a file";
  const unreadable = programPaths().filter((path) =>
    Deno.permissions.querySync({ name: "read", path }).state !== "granted"
  );
  if (unreadable.length > 0) {
    return `it may not read its own program; add ${unreadable.join()} to --allow-read`;
  }
  const thread = new Worker(import.meta.url, { type: "module", name: THREAD_NAME });
  const outcome = await new Promise<Worker | string>((resolve) => {
    thread.onmessage = ({ data: version }) =>
      resolve(
        version === VERSION ? thread : `its program was replaced by version ${version}; start it again`,
      );
    thread.onerror = (event) => {
      event.preventDefault();
      resolve(event.message);
    };
  });
  // From now on an error there ends the process, as it does here. A node without its port must not go on unnoticed.
  thread.onerror = (event) => {
    event.preventDefault();
    reportError(new Error(`in the thread of the HTTP port: ${event.message}`));
  };
  return outcome;
}

if (self.name === THREAD_NAME) {
  const channel = self as unknown as Channel;
  serveDoor(channel, clusterAdviceOf);
  channel.postMessage(VERSION);
}
