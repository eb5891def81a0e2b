/**
 * Rolls a data directory back with each restore method listed in docs/internals/data-directory.md. The node
 * must detect the rollback, and the cluster must lose no writes.
 */
import { assert, assertEquals, assertGreater } from "@std/assert";
import { withCluster } from "../../support/processes/cluster.ts";
import { testOnProcesses } from "../../support/registration.ts";
import type { Acknowledged } from "../../support/processes/stored_logs.ts";
import { eventually } from "../../support/waiting.ts";
import { assertAllAgree, putAndRecord } from "../../support/processes/agreement.ts";
import type { LogFilter } from "../../support/recorded_log.ts";

interface RestoreMethod {
  readonly name: string;
  readonly restore: (saved: string, directory: string) => void;
  /** The log record that reports the rollback. */
  readonly expectedLog: LogFilter;
}

const LOCK_FILE_REPLACED = { event: "files_restored", text: /lock file/ };
const OVERWRITTEN = { event: "files_restored", text: /checkpoint/ };
const LOG_TOO_SHORT = { event: "disk_damaged", text: /was durable up to/ };

const RESTORE_METHODS: readonly RestoreMethod[] = [
  {
    name: "replace the directory with a copy",
    restore(saved, directory) {
      Deno.removeSync(directory, { recursive: true });
      command("cp", "-a", saved, directory);
    },
    expectedLog: LOCK_FILE_REPLACED,
  },
  {
    name: "cp -a over the directory",
    restore: (saved, directory) => command("cp", "-a", `${saved}/.`, directory),
    expectedLog: OVERWRITTEN,
  },
  {
    name: "tar --overwrite",
    restore(saved, directory) {
      command("tar", "-C", saved, "-cf", `${saved}.tar`, ".");
      command("tar", "-C", directory, "--overwrite", "-xf", `${saved}.tar`);
    },
    expectedLog: OVERWRITTEN,
  },
  {
    name: "tar, which replaces each file",
    restore(saved, directory) {
      command("tar", "-C", saved, "-cf", `${saved}.tar`, ".");
      command("tar", "-C", directory, "-xf", `${saved}.tar`);
    },
    expectedLog: LOCK_FILE_REPLACED,
  },
  {
    name: "dd into the log segment",
    restore(saved, directory) {
      const [log = ""] = listSegments(saved);
      command("dd", `if=${saved}/${log}`, `of=${directory}/${log}`, "status=none");
    },
    expectedLog: LOG_TOO_SHORT,
  },
  {
    name: "replace only the log segment",
    restore(saved, directory) {
      const [log = ""] = listSegments(saved);
      Deno.removeSync(`${directory}/${log}`);
      command("cp", "-a", `${saved}/${log}`, `${directory}/${log}`);
    },
    expectedLog: LOG_TOO_SHORT,
  },
];

/** Skipped if rsync is not installed. */
const RSYNC: RestoreMethod = {
  name: "rsync --inplace",
  // By default, rsync would skip a checkpoint of the same size that was written within the same second.
  restore: (saved, directory) =>
    command("rsync", "-a", "--inplace", "--delete", "--ignore-times", `${saved}/`, `${directory}/`),
  expectedLog: OVERWRITTEN,
};

testOnProcesses("a rollback is detected with every restore method and loses no writes", async () => {
  await withCluster({}, async (cluster) => {
    using client = cluster.client();
    const acknowledged: Acknowledged[] = [];
    const methods = isInstalled("rsync") ? [...RESTORE_METHODS, RSYNC] : RESTORE_METHODS;
    for (const { name, restore, expectedLog } of methods) {
      const id = (await cluster.waitForLeader()) % 3 + 1;
      const node = cluster.node(id);
      const directory = `${cluster.dataDirectory}/${id}`;
      const saved = `${cluster.directory}/saved-${acknowledged.length}`;
      assertEquals(await node.terminate(), 0);
      command("cp", "-a", directory, saved);
      await node.start();
      await cluster.waitUntilFollows(id);
      await putAndRecord(client, acknowledged, "key", name);
      await cluster.waitForEqualApplied();
      assertEquals(await node.terminate(), 0);
      restore(saved, directory);
      const before = node.countLogged(expectedLog);
      await node.start();
      await cluster.waitForEqualApplied();
      assertGreater(node.countLogged(expectedLog), before, `${name}: not detected\n${node.lastLines()}`);
    }
    await assertAllAgree(cluster, acknowledged);
  });
});

testOnProcesses("peers detect a superseded volume that was unmounted for one start", async () => {
  await withCluster({}, async (cluster) => {
    using client = cluster.client();
    const acknowledged: Acknowledged[] = [];
    await putAndRecord(client, acknowledged, "key", "before");
    const id = (await cluster.waitForLeader()) % 3 + 1;
    const node = cluster.node(id);
    const directory = `${cluster.dataDirectory}/${id}`;
    await node.terminate();
    Deno.renameSync(directory, `${directory}-mounted-elsewhere`);
    await node.start();
    await cluster.waitForEqualApplied();
    await putAndRecord(client, acknowledged, "key", "meanwhile");
    await node.kill();
    Deno.removeSync(directory, { recursive: true });
    Deno.renameSync(`${directory}-mounted-elsewhere`, directory);
    await node.start();
    await cluster.waitForEqualApplied();
    assertGreater(node.countLogged({ event: "superseded" }), 0, node.lastLines());
    await assertAllAgree(cluster, acknowledged);
  });
});

for (const routing of ["random", "alternating"]) {
  testOnProcesses(
    `with a duplicate node id and ${routing} routing, one process exits with code 7 and no write is lost`,
    () =>
      withCluster({ hasLinks: true }, async (cluster) => {
        using client = cluster.client();
        const acknowledged: Acknowledged[] = [];
        await putAndRecord(client, acknowledged, "key", "one");
        const id = (await cluster.waitForLeader()) % 3 + 1;
        const first = cluster.node(id);
        await first.terminate();
        const copied = `${cluster.directory}/copied`;
        Deno.mkdirSync(copied, { mode: 0o700 });
        command("cp", "-a", `${cluster.dataDirectory}/${id}`, `${copied}/${id}`);
        await first.start();
        await cluster.waitUntilFollows(id);
        // Each peer connection reaches one of the two processes.
        const second = cluster.duplicateNode(id, copied);
        const addresses = [first, second].map(({ address }) => ({
          hostname: address.host,
          port: address.peerPort,
        }));
        const links = cluster.links.filter(({ to }) => to === id);
        for (const link of links) link.routeTo(...addresses);
        await second.start();
        // When routing alternates, each process appears dead while the other replaces it
        // (`src/raft/rejoin/duplicate_ids.ts`).
        let active = 0;
        const timer = routing === "random" ? undefined : setInterval(() => {
          active = 1 - active;
          for (const link of links) link.routeTo(...addresses.slice(active, active + 1));
        }, 700);
        try {
          await eventually("one process to exit", 60_000, () => !second.isRunning || !first.isRunning);
          const exited = second.isRunning ? first : second;
          assertGreater(exited.countLogged({ event: "duplicate_node_id" }), 0, exited.lastLines());
          assertEquals(cluster.unexpectedExits.splice(0), [`node ${id} exited unexpectedly with code 7`]);
        } finally {
          clearInterval(timer);
          await Promise.all([first.kill(), second.kill()]);
        }
        for (const link of links) link.routeTo(...addresses.slice(0, 1));
        await first.start();
        await putAndRecord(client, acknowledged, "key", "two");
        await assertAllAgree(cluster, acknowledged);
      }),
  );
}

function listSegments(directory: string): string[] {
  return [...Deno.readDirSync(directory)].map(({ name }) => name).filter((name) => name.startsWith("log-"))
    .sort().reverse();
}

function isInstalled(program: string): boolean {
  try {
    return new Deno.Command(program, { args: ["--version"], stdout: "null" }).outputSync().success;
  } catch {
    return false;
  }
}

function command(program: string, ...args: string[]): void {
  const { success, stderr } = new Deno.Command(program, { args }).outputSync();
  assert(success, `${program} ${args.join(" ")}: ${new TextDecoder().decode(stderr)}`);
}
