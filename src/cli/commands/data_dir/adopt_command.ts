/**
 * `drafty adopt DIR` records the operator's confirmation that a copied data directory is the latest copy.
 *
 * @module
 */
import { DenoFileSystem } from "../../../runtime/deno/mod.ts";
import { Store } from "../../../kv/mod.ts";
import { OpaqueState, type ReplicatedState } from "../../../state_machine/mod.ts";
import { readSurvivor } from "../../../replica/mod.ts";
import { adoptDirectory, findCustomMachineName } from "../../../storage/mod.ts";
import { directoryCommand } from "./data_directory_argument.ts";
import { formatSummary } from "./directory_summary.ts";
import { CommandError, EXIT_CODES } from "../../errors.ts";
import { withReadProgress } from "./read_progress.ts";

export const runAdopt = directoryCommand("adopt", (path, args, io) => {
  const fileSystem = new DenoFileSystem();
  const found = withReadProgress(io, (files) => readSurvivor(files, path, createState(files, path)));
  const { node, clusterId, inspection: { diskState, missingSegment } } = found;
  io.out(formatSummary(found, Date.now()));
  if (missingSegment !== undefined) {
    throw new CommandError(
      "incompleteLog",
      `${path} is missing its last segment, ${missingSegment}; restore it, or start the node while ` +
        `a majority of its peers is running; as a last resort, "drafty recover ${path}" continues ` +
        "from the remaining data",
    );
  }
  if (diskState === "damaged") {
    throw new CommandError(
      "incompleteLog",
      `${path} is missing data that the node had acknowledged; start the node to resync it from its peers`,
    );
  }
  if (diskState !== "restored") {
    io.out("nothing to adopt: the files have not been copied or restored\n");
    return Promise.resolve(EXIT_CODES.success);
  }
  if (!args.flags.has("yes")) {
    io.out(
      `If node ${node} has run since these files were copied,\nwrites that it acknowledged may be lost.\n` +
        "Without adopt, the node waits until it has checked with its peers.\n",
    );
    if (io.prompt('Adopt this directory? Type "yes": ')?.toLowerCase() !== "yes") {
      throw new CommandError("declined", `cancelled; ${path} was not changed`);
    }
  }
  adoptDirectory(fileSystem, path, { clusterId, node });
  io.out(`adopted ${path}; you can now start node ${node}\n`);
  return Promise.resolve(EXIT_CODES.success);
});

/** Adopting a directory does not require the code of its custom state machine. */
function createState(fileSystem: DenoFileSystem, path: string): ReplicatedState {
  const machineName = findCustomMachineName(fileSystem, path);
  return machineName === undefined ? new Store() : new OpaqueState(machineName);
}
