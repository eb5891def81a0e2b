/**
 * `drafty adopt DIR`: a person confirms that a copied directory is the newest copy.
 *
 * @module
 */
import { DenoFileSystem } from "../../../platform/deno/mod.ts";
import { Store } from "../../../kv/mod.ts";
import { OpaqueState, type ReplicatedState } from "../../../state_machine/mod.ts";
import { readSurvivor } from "../../../replica/mod.ts";
import { adoptDirectory, otherMachineIn } from "../../../storage/mod.ts";
import { onDirectory } from "./data_directory_argument.ts";
import { summaryOf } from "./directory_summary.ts";
import { CommandError, EXIT_CODES } from "../../errors.ts";
import { showReading } from "./read_progress.ts";

export const runAdopt = onDirectory("adopt", (path, given, io) => {
  const fileSystem = new DenoFileSystem();
  const found = showReading(io, (files) => readSurvivor(files, path, stateFor(files, path)));
  const { node, clusterId, inspection: { recall, missingSegment } } = found;
  io.out(summaryOf(found, Date.now()));
  if (missingSegment !== undefined) {
    throw new CommandError(
      "incompleteLog",
      `${path} lacks its last segment, ${missingSegment}: put it back, or start the node beside a majority of the ` +
        `others; if neither can be done, "drafty recover ${path}" goes on from what is left`,
    );
  }
  if (recall === "lost") {
    throw new CommandError(
      "incompleteLog",
      `${path} does not hold all that its node promised: start the node, and it fetches what it lacks from the others`,
    );
  }
  if (recall !== "copied") {
    io.out("nothing to adopt: the files are where the node wrote them\n");
    return Promise.resolve(EXIT_CODES.done);
  }
  if (!given.flags.has("yes")) {
    io.out(
      `If node ${node} has run anywhere since these files were copied,\nwhat it has acknowledged there may be lost.\n` +
        "Started as it is, it asks the other nodes, and waits until they have answered.\n",
    );
    if (io.ask('adopt it? Type "yes": ')?.toLowerCase() !== "yes") {
      throw new CommandError("declined", `${path} is not adopted, and nothing was changed`);
    }
  }
  adoptDirectory(fileSystem, path, { clusterId, node });
  io.out(`${path} is adopted: start node ${node}\n`);
  return Promise.resolve(EXIT_CODES.done);
});

/** The command can adopt a directory without the code of its state machine. */
function stateFor(fileSystem: DenoFileSystem, path: string): ReplicatedState {
  const machineName = otherMachineIn(fileSystem, path);
  return machineName === undefined ? new Store() : new OpaqueState(machineName);
}
