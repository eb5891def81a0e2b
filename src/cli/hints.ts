/**
 * Hints for people at the command line: what to do after an error, and which command or option helps. The layers below
 * name no commands, because other programs use them too. No hint may destroy the last copy of the data.
 *
 * @module
 */
import type { DraftyError } from "../../packraft/drafty_error.ts";
import type {
  FailedPreconditionError,
  RejectedError,
  RequestError,
  UnauthenticatedError,
} from "../client/mod.ts";
import type { ConfigError } from "../config/mod.ts";
import { type ClusterNotice, formatBestDirectory, plainAdviceOf } from "../diagnostics/explain/advice.ts";
import { forCount, nodeList } from "../diagnostics/explain/phrases.ts";
import type { NodeNotice, RemovedError, UnknownNodeError } from "../node/mod.ts";
import type { ListenError } from "../platform/deno/mod.ts";
import type { DivergedError } from "../replica/mod.ts";
import type { CorruptLogError, DataDirectoryError, IdentityError, StorageIoError } from "../storage/mod.ts";
import {
  type FileSystemErrorCode,
  isShortage,
  type Shortage,
  SHORTAGE_REMEDIES,
} from "../storage/file_system.ts";

/** The errors that have a hint. Their codes tell them apart. */
type HintedError =
  | ConfigError
  | CorruptLogError
  | DataDirectoryError
  | DivergedError
  | IdentityError
  | ListenError
  | FailedPreconditionError
  | { readonly code: "outcomeUnknown" }
  | RejectedError
  | RemovedError
  | RequestError
  | StorageIoError
  | UnauthenticatedError
  | UnknownNodeError;

/** The hint that follows the message of an error. Undefined if the message says everything. */
export function hintOf(error: DraftyError): string | undefined {
  const hinted = error as HintedError;
  switch (hinted.code) {
    case "noConfiguration":
      return "give the path of a cluster.toml, or leave --config out";
    case "badConfiguration":
      return hinted.field.endsWith("expected_uid") ? "drafty status shows them" : undefined;
    case "nodeWithoutCluster":
      return `to add it to a running cluster: drafty member add ${hinted.node} HOST:PEER:CLIENT, then start it ` +
        "with --join HOST:CLIENT of another node";
    case "foreignAddress":
      return 'listen = "0.0.0.0" in cluster.toml, or --listen 0.0.0.0:PEER:CLIENT';
    case "unauthenticated":
      return "put a valid token into DRAFTY_TOKEN, or name a file with --token-file";
    case "exposed":
      return '"drafty cert init" and "drafty token add operator --role admin" begin what protects it; ' +
        "to run without that, give --insecure, or insecure = true in cluster.toml";
    case "corruptLog":
      return `check the disk, then start node ${hinted.node} with a backup of ${hinted.directory}; "drafty check ` +
        `${hinted.directory}" shows all of it; without a backup, "drafty recover ${hinted.directory}" goes on from what ` +
        "can be read";
    case "diskFailed":
      return isShortage(hinted.problem)
        ? `${SHORTAGE_REMEDIES[hinted.problem]}, then restart the node`
        : DISK_HINTS[hinted.problem];
    case "unfinishedRecovery":
      return `drafty recover ${hinted.path}`;
    case "forgottenPromises":
      return "keep all directories, and start the other nodes with their own; if those are gone for good, " +
        '"drafty recover" goes on from the best one that is left (docs/operations.md)';
    case "missingSegment":
      return "if the cluster has other nodes, start them first: they may have those writes; " +
        `if it is gone for good, "drafty recover ${hinted.path}" goes on from what is left, and keeps the ` +
        "directory as it is; if no segment is left, move the directory away";
    case "runsElsewhere":
      return "stop one of the two, or start this one under an id of its own";
    case "diverged":
      return "move its data directory away, and keep it; then start the node with an empty one, to be given the state " +
        "of the others. If it happens again, look at its memory and its disk";
    case "disputed":
      return "keep them all, and start this node again as it is: its state is made anew from its directory. If that " +
        'does not end it, see "A state that differs" in docs/operations.md';
    case "contradicted":
      return 'keep it: "drafty log" shows its entries. To take part again, the node needs another, empty one';
    case "removed":
      return `to bring it back, add it again: drafty member add ${hinted.node} HOST:PEER:CLIENT`;
    case "rejected":
      return hinted.reason === "notU64" ? "drafty put K N --as u64 makes it one" : undefined;
    case "outcomeUnknown":
      return "a write that had a --guid is safe to repeat with the same one";
    case "badRequest":
    case "failedPrecondition":
      return hintOfRefusal(hinted.reason);
    default:
      return undefined;
  }
}

const DISK_HINTS: Readonly<Record<Exclude<FileSystemErrorCode, Shortage>, string>> = {
  notFound: "something removed it while the node ran; restart the node",
  exists: "something else made it while the node ran; restart the node",
  denied: "give the user that runs the node read and write access",
  badPath: "check the path and the links in it, then restart the node",
  locked: "stop the process that holds it",
  io: "check the disk, then restart the node",
};

/** The hint for a refused request, by the reason that the node gives. */
function hintOfRefusal(reason: string): string | undefined {
  switch (reason) {
    case "alreadyMember":
      return "drafty member update N HOST:PEER:CLIENT";
    case "cleartextToken":
      return "set DRAFTY_TLS_CA to the CA certificate's path, or pass --insecure if the network is trusted";
    case "noConsole":
      return "start it with --console, or with console = true in its cluster.toml";
    default:
      return undefined;
  }
}

/** The advice in the log of a node. */
export function adviceOf(notice: NodeNotice): string {
  switch (notice.code) {
    case "foundElsewhere":
      return `tell the others (drafty member update ${notice.node} ${notice.listensAt}), ` +
        `or start it with --listen ${notice.instead}`;
    case "notRegistered":
      return `drafty member add ${notice.node} HOST:PEER:CLIENT --server ${notice.registerAt}`;
  }
}

/** The advice in the explanation of a cluster: in `drafty explain`, in the picture and on the page of a node. */
export function clusterAdviceOf(notice: ClusterNotice): string {
  switch (notice.code) {
    case "learnerNotBegun":
      // This program runs only the key-value store.
      return notice.machine === undefined
        ? `start it with drafty serve --node ${notice.node} --join ${notice.joinAt}`
        : plainAdviceOf(notice);
    case "notMember":
      return `drafty member add ${notice.node} HOST:PEER:CLIENT makes it one`;
    case "membersMoved":
      return "start enough nodes where the members have them (--listen), " +
        "then tell the others of one move after the other (drafty member update)";
    case "copiesWait":
      return `"drafty adopt" lets ${nodeList(notice.copied)} go on without ${
        forCount(notice.away.length, "it", "them")
      }`;
    case "voterSuperseded":
      return `stop all nodes and run "drafty recover DIR" on ${formatBestDirectory(notice.intact)}`;
    case "onlyStaleReads":
      return "reads with --stale are served";
  }
}
