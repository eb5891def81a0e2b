/** What a node, `drafty recover` and `drafty restore` do with a snapshot that fails verification. */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { SnapshotMismatchError } from "../../../../src/state_machine/mod.ts";
import { Store } from "../../../../src/kv/mod.ts";
import { recoverDirectory } from "../../../../src/node/deno/recover.ts";
import { DenoFileSystem } from "../../../../src/platform/mod.ts";
import { writeNewCluster } from "../../../../src/replica/mod.ts";
import { encodeBackup, inspectDirectory } from "../../../../src/storage/mod.ts";
import { failureText, run } from "../../../support/cli/capture.ts";
import { goldenFile } from "../../../support/golden.ts";
import { InProcessCluster } from "../../../support/in_process_cluster.ts";
import { bytes } from "../../../support/kv/commands.ts";
import { corruptValue, createFullStore } from "../../../support/kv/full_store.ts";
import { testOnLoopback } from "../../../support/loopback.ts";
import { normalize, readFiles } from "../../node_directory.ts";
import expected from "./testdata/snapshot_mismatch.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const CLUSTER = { clusterId: "local", clusterUid: "ab".repeat(16), node: 1 };

/** Writes the directory of a cluster's only node, whose memory was corrupted before it took its snapshot. */
function writeCorruptedDirectory(path: string): void {
  const store = createFullStore();
  const snapshotPages = store.snapshotPages.bind(store);
  store.snapshotPages = function* () {
    yield* corruptValue(snapshotPages());
  };
  const inspection = { lastIndex: store.lastApplied, hardState: { currentTerm: 2 } };
  const options = { ...CLUSTER, generateId: () => new Uint8Array(16).fill(7), nowMs: 0 };
  writeNewCluster(new DenoFileSystem(), path, { ...CLUSTER, inspection, store }, options);
}

/** Loads the directory with verification, as a node does. */
function readColour(path: string): Uint8Array | undefined {
  const store = new Store();
  inspectDirectory(new DenoFileSystem(), path, store);
  return store.get(bytes("colour"));
}

testOnLoopback(
  "a node does not start, and only recover --accept-mismatch changes its directory",
  async () => {
    await using cluster = new InProcessCluster(1);
    const path = `${cluster.directory}/1`;
    writeCorruptedDirectory(path);
    const readData = () => [...readFiles(path)].filter(([name]) => name.endsWith(".pack"));
    const before = readData();
    await assertRejects(() => cluster.start(1), SnapshotMismatchError);
    golden("recover", failureText(await run("recover", path, "--yes"), 5));
    assertEquals(readData(), before);

    const { exitCode, err } = await run("recover", path, "--yes", "--accept-mismatch");
    assertEquals(exitCode, 0, err);
    golden("recover-accepted", err);
    assertEquals(readColour(path), bytes("grean"));
  },
);

testOnLoopback("recoverDirectory() needs acceptMismatch", async () => {
  await using cluster = new InProcessCluster(1);
  const options = { dataDirectory: `${cluster.directory}/1`, lostClusterUid: CLUSTER.clusterUid };
  writeCorruptedDirectory(options.dataDirectory);
  assertThrows(() => recoverDirectory({ ...options, allowCorruption: true }), SnapshotMismatchError);
  recoverDirectory({ ...options, acceptMismatch: true });
  assertEquals(readColour(options.dataDirectory), bytes("grean"));
});

testOnLoopback("restore needs --accept-mismatch, which does not excuse a wrong checksum", async () => {
  await using cluster = new InProcessCluster(1);
  const [file, path] = [`${cluster.directory}/shop.backup`, `${cluster.directory}/1`];
  const store = createFullStore();
  const owner = { ...CLUSTER, machineName: store.machineName };
  const chunks = encodeBackup(
    owner,
    { index: store.lastApplied, term: 2 },
    corruptValue(store.snapshotPages()),
  );
  const backup = Uint8Array.from([...chunks].flatMap((chunk) => [...chunk]));
  const restore = (...flags: string[]) => run("restore", file, path, "--config", `${path}.missing`, ...flags);

  Deno.writeFileSync(file, backup.with(-20, backup.at(-20)! ^ 1));
  assertEquals((await restore("--accept-mismatch")).exitCode, 5);
  Deno.writeFileSync(file, backup);
  golden("restore", normalize(failureText(await restore(), 5), path));
  assertEquals((await restore("--accept-mismatch")).exitCode, 0);
  assertEquals(readColour(path), bytes("grean"));
});
