/**
 * `drafty restore FILE DIR` creates the first node of a new cluster from a backup or an etcd snapshot, as
 * `drafty recover` does from a data directory.
 *
 * @module
 */
import { formatCount } from "../../../observability/diagnostics/explain/phrases.ts";
import { Store } from "../../../kv/mod.ts";
import { resolveQuota } from "../../../runtime/mod.ts";
import { DenoFileSystem, getProcessLimits } from "../../../runtime/deno/mod.ts";
import { type ClusterSource, installDirectory } from "../../../replica/mod.ts";
import type { Arguments } from "../../arguments.ts";
import type { Run } from "../../command.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import { checkFileKind } from "../../formats/file_kinds.ts";
import { loadConfig } from "../../settings.ts";
import type { CliIo } from "../../terminal/io.ts";
import { isNodeId, parseNodeId } from "../../values.ts";
import { formatBackup, readBackup } from "./backup_reader.ts";
import { translateDirectoryErrors } from "./data_directory_argument.ts";
import { formatEtcdSnapshot, withEtcdSnapshot } from "./etcd_snapshot_file.ts";
import { normalizeDirectoryPath } from "../../../node/deno/recover.ts";
import { writeWithProgress } from "./recover_command.ts";

export const runRestore: Run = (args, io) => {
  const [file, directory, extra] = args.positionals;
  if (!file || !directory || extra !== undefined) {
    throw new UsageError(
      "restore takes a backup file and a node's data directory: drafty restore shop.backup data/1",
    );
  }
  const path = normalizeDirectoryPath(directory);
  return translateDirectoryErrors(path, () => restore(file, path, args, io));
};

function restore(file: string, path: string, args: Arguments, io: CliIo): number {
  const fileSystem = new DenoFileSystem();
  const kind = fileSystem.kindOf(path);
  if (kind !== "nothing" && (kind !== "directory" || fileSystem.list(path).length > 0)) {
    throw new CommandError(
      "badDirectory",
      `${path} is not ${
        kind === "directory" ? "empty" : "a directory"
      }; restore into a new or empty directory`,
    );
  }
  const name = path.slice(path.lastIndexOf("/") + 1);
  const node = isNodeId(name) ? parseNodeId("node", name) : 1;
  const store = new Store();
  const source = checkFileKind(file, ["backup", "etcd"]) === "etcd"
    ? loadEtcdSnapshot(file, store, args, io)
    : loadBackup(file, store, io);
  const { clusterUid, index } = writeWithProgress(fileSystem, path, {
    ...source,
    node,
    store,
    isRelocated: true,
  }, io);
  installDirectory(fileSystem, path);
  const renameHint = name === `${node}`
    ? ""
    : `drafty serve --data DIR reads DIR/${node}, so move ${path} there first.\n`;
  io.out(
    `restored ${
      formatCount(store.keyCount, "key")
    } into ${path} as node ${node} of a new cluster (uid ${clusterUid})
resuming after index ${index}, so that versions and fencing tokens are not reused

${renameHint}Start node ${node} with cluster.id = "${source.clusterId}". For each other node, use an empty directory and run:
  drafty member add N HOST:PEER:CLIENT[:HTTP]
  drafty serve --node N --join HOST:CLIENT      # the client address of node ${node}
`,
  );
  return EXIT_CODES.success;
}

type Source = Pick<ClusterSource, "clusterId" | "inspection">;

function loadBackup(file: string, store: Store, io: CliIo): Source {
  const backup = readBackup(file, io, store);
  io.out(formatBackup(backup));
  store.skipTimeTo(Date.now());
  return {
    clusterId: backup.cluster,
    inspection: { lastIndex: backup.lastIndex, hardState: { currentTerm: backup.lastTerm } },
  };
}

function loadEtcdSnapshot(file: string, store: Store, args: Arguments, io: CliIo): Source {
  const config = loadConfig(args);
  const quota = resolveQuota(config.quotaBytes, getProcessLimits().memoryBytes)!;
  const { summary, lastIndex } = withEtcdSnapshot(file, io, ({ summary, state }) => {
    if (summary.quotaBytes <= quota.bytes) {
      return { summary, lastIndex: store.machine.importEtcdState(state) };
    }
    throw new CommandError(
      "badBackup",
      `${file} needs ${summary.quotaBytes} B, but the node ${quota.message}; raise storage.quota_bytes or use a host with more memory`,
    );
  });
  io.out(formatEtcdSnapshot(file, summary));
  return { clusterId: config.clusterId, inspection: { lastIndex, hardState: { currentTerm: 0 } } };
}
