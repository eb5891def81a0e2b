/**
 * The errors that end a node. No advice in them may destroy the last copy of the data.
 *
 * @module
 */
import { DraftyError } from "../../../packraft/mod.ts";
import { type Cluster, nameOfCluster } from "../../replica/mod.ts";
import {
  CorruptLogError,
  DataDirectoryError,
  IdentityError,
  type RecoveryReport,
} from "../../storage/mod.ts";
import { InternalError } from "../errors.ts";
import type { NodeEnd, NodeOptions } from "../node_options.ts";

export function endOf(cause: unknown): NodeEnd {
  const error = cause instanceof DraftyError ? cause : new InternalError(cause);
  return { reason: error.message, error };
}

/** The error of a node that cannot rejoin. `without` are the other voters that cannot help. */
export function hopeless(
  { node, dataDirectory }: NodeOptions,
  { damage, missingSegment }: RecoveryReport,
  without: readonly number[],
): Error {
  if (damage !== undefined) return new CorruptLogError(damage, dataDirectory, node);
  if (missingSegment !== undefined && without.length === 0) {
    return new DataDirectoryError(
      dataDirectory,
      `data directory ${dataDirectory} lacks its last segment, ${missingSegment}, and node ${node} knows of ` +
        `no other voter that has the writes which it answered from it; put it back, with any other that was taken away`,
      "missingSegment",
    );
  }
  const missing = missingSegment === undefined
    ? ""
    : ` (its last segment, ${missingSegment}, is missing: put it back)`;
  return new DataDirectoryError(
    dataDirectory,
    `data directory ${dataDirectory} does not hold what node ${node} once promised${missing}, and too few of the other nodes ` +
      "remember enough to tell. Nothing was changed, and any directory may have the only copy of a write",
    "forgottenPromises",
  );
}

/** The error of a node that also runs in another place. */
export function runsElsewhere({ node, dataDirectory }: NodeOptions): IdentityError {
  return new IdentityError(
    `node ${node} runs elsewhere too, with another data directory than ${dataDirectory}`,
    "runsElsewhere",
  );
}

/** The error of a node that finds another cluster at the addresses of its members. */
export function inAnotherCluster(
  { config, dataDirectory }: NodeOptions,
  own: Cluster,
  theirs: Cluster,
): Error {
  return new IdentityError(
    `data directory ${dataDirectory} belongs to ${
      nameOfCluster(own)
    }, and the nodes of ${config.source} to ` +
      `${
        nameOfCluster(theirs)
      }; start it with the configuration of its own cluster, or keep it, as what it holds may be nowhere else, and use ` +
      "another data directory",
    "foreignCluster",
  );
}

/** The same, for a node that knows its cluster only by the pin. */
export function amongOthersThanPinned({ config }: NodeOptions, theirs: Cluster): Error {
  return new IdentityError(
    `expected_uid of ${config.source} is ${config.idPin}, and its nodes belong to ${
      nameOfCluster(theirs)
    }; ` +
      "correct their addresses, or expected_uid",
    "foreignCluster",
  );
}

/** The error of a node that has data of one cluster, and is to join another. */
export function joinsAnother(
  { config, dataDirectory }: NodeOptions,
  ownUid: string,
  theirUid: string,
): Error {
  const own = nameOfCluster({ clusterId: config.clusterId, clusterUid: ownUid });
  return new IdentityError(
    `data directory ${dataDirectory} belongs to ${own}, and the node to join to the cluster with uid ${theirUid}; ` +
      "join a node of its own cluster, or keep it, as what it holds may be nowhere else, and use another data directory",
    "foreignCluster",
  );
}

/** The error of a node whose members run another state machine. */
export function withAnotherMachine(
  { node, dataDirectory }: NodeOptions,
  { own, theirs, hasEntries }: {
    readonly own: string;
    readonly theirs: string;
    readonly hasEntries: boolean;
  },
): Error {
  const advice = hasEntries
    ? "keep it, as what it holds may be nowhere else"
    : "it holds no entry, so move it out of the way first";
  return new IdentityError(
    `node ${node} runs the state machine "${own}", and most voters ${JSON.stringify(theirs)}; ` +
      `start all nodes with the cluster's program. ${dataDirectory} is only for "${own}": ${advice}`,
    "foreignCluster",
  );
}

/** The error of a node whose configuration asks for another cluster. */
export function pinnedToAnother({ config, dataDirectory }: NodeOptions, own: Cluster): Error {
  return new IdentityError(
    `data directory ${dataDirectory} belongs to ${
      nameOfCluster(own)
    }, and expected_uid of ${config.source} is ` +
      `${config.idPin}; use that cluster's directory, or correct expected_uid`,
    "foreignCluster",
  );
}
