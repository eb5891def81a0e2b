/**
 * An older state of a node's directory put in the place of the present one, in each of the ways in which people do that
 * (the table in docs/data-directory.md). The node must find out that it may have forgotten something, and lose nothing.
 */
import { assert, assertEquals, assertGreater } from "@std/assert";
import { withCluster } from "../chaos/cluster.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import type { Acknowledged } from "../chaos/stored_logs.ts";
import { eventually, sleep } from "../chaos/waiting.ts";
import { assertAllAgree, putNoted } from "./agreement.ts";
import type { LogFilter } from "../node/recorded_log.ts";

/** One row of the table. */
interface Way {
  readonly name: string;
  /** Puts what was saved into the place of the present state. */
  readonly putBack: (saved: string, directory: string) => void;
  /** How the node says that it was noticed. */
  readonly noticed: LogFilter;
}

const ANOTHER_LOCK_FILE = { event: "files_restored", text: /lock file/ };
const CHANGED_LATER = { event: "files_restored", text: /\/log-/ };

const WAYS: readonly Way[] = [
  {
    name: "the directory is removed, and a copy takes its name",
    putBack(saved, directory) {
      Deno.removeSync(directory, { recursive: true });
      command("cp", "-a", saved, directory);
    },
    noticed: ANOTHER_LOCK_FILE,
  },
  {
    name: "cp -a over it",
    putBack: (saved, directory) => command("cp", "-a", `${saved}/.`, directory),
    noticed: CHANGED_LATER,
  },
  {
    name: "tar --overwrite",
    putBack(saved, directory) {
      command("tar", "-C", saved, "-cf", `${saved}.tar`, ".");
      command("tar", "-C", directory, "--overwrite", "-xf", `${saved}.tar`);
    },
    noticed: CHANGED_LATER,
  },
  {
    name: "tar, which replaces each file",
    putBack(saved, directory) {
      command("tar", "-C", saved, "-cf", `${saved}.tar`, ".");
      command("tar", "-C", directory, "-xf", `${saved}.tar`);
    },
    noticed: ANOTHER_LOCK_FILE,
  },
  {
    name: "dd into the file of the log",
    putBack(saved, directory) {
      const [log = ""] = logsOf(saved);
      command("dd", `if=${saved}/${log}`, `of=${directory}/${log}`, "status=none");
    },
    noticed: CHANGED_LATER,
  },
  {
    name: "the file of the log alone is replaced",
    putBack(saved, directory) {
      const [log = ""] = logsOf(saved);
      Deno.removeSync(`${directory}/${log}`);
      command("cp", "-a", `${saved}/${log}`, `${directory}/${log}`);
    },
    noticed: CHANGED_LATER,
  },
];

/** Not on every machine. */
const RSYNC: Way = {
  name: "rsync --inplace",
  putBack: (saved, directory) => command("rsync", "-a", "--inplace", `${saved}/`, `${directory}/`),
  noticed: CHANGED_LATER,
};

testOnProcesses("an older state that is put back is noticed, in each way, and nothing is lost", async () => {
  await withCluster({}, async (cluster) => {
    using client = cluster.client();
    const acknowledged: Acknowledged[] = [];
    const ways = isThere("rsync") ? [...WAYS, RSYNC] : WAYS;
    for (const { name, putBack, noticed } of ways) {
      const id = (await cluster.waitForLeader()) % 3 + 1;
      const [node, directory] = [cluster.node(id), `${cluster.dataDirectory}/${id}`];
      const saved = `${cluster.directory}/saved-${acknowledged.length}`;
      assertEquals(await node.terminate(), 0);
      command("cp", "-a", directory, saved);
      await node.start();
      await cluster.waitUntilFollows(id);
      await putNoted(client, acknowledged, "key", name);
      await cluster.waitForEqualApplied();
      await node.kill();
      // The time of a file is known to the second, and half a second more is allowed for: what is put back sooner is
      // told by the others only.
      await sleep(1_600);
      putBack(saved, directory);
      const before = node.countLogged(noticed);
      await node.start();
      await cluster.waitForEqualApplied();
      assertGreater(node.countLogged(noticed), before, `${name}: not noticed\n${node.lastLines()}`);
    }
    await assertAllAgree(cluster, acknowledged);
  });
});

testOnProcesses("a volume that was not mounted for one start comes back, and the others know", async () => {
  await withCluster({}, async (cluster) => {
    using client = cluster.client();
    const acknowledged: Acknowledged[] = [];
    await putNoted(client, acknowledged, "key", "before");
    const id = (await cluster.waitForLeader()) % 3 + 1;
    const [node, directory] = [cluster.node(id), `${cluster.dataDirectory}/${id}`];
    await node.terminate();
    Deno.renameSync(directory, `${directory}-mounted-elsewhere`);
    await node.start();
    await cluster.waitForEqualApplied();
    await putNoted(client, acknowledged, "key", "meanwhile");
    await node.kill();
    Deno.removeSync(directory, { recursive: true });
    Deno.renameSync(`${directory}-mounted-elsewhere`, directory);
    await node.start();
    await cluster.waitForEqualApplied();
    assertGreater(node.countLogged({ event: "superseded" }), 0, node.lastLines());
    await assertAllAgree(cluster, acknowledged);
  });
});

for (const how of ["by chance", "in turns"]) {
  testOnProcesses(
    `two directories of one node run at once, and are reached ${how}: one of them ends with 7, and nothing is lost`,
    () =>
      withCluster({ hasLinks: true }, async (cluster) => {
        using client = cluster.client();
        const acknowledged: Acknowledged[] = [];
        await putNoted(client, acknowledged, "key", "one");
        const id = (await cluster.waitForLeader()) % 3 + 1;
        const first = cluster.node(id);
        await first.terminate();
        const copied = `${cluster.directory}/copied`;
        Deno.mkdirSync(copied, { mode: 0o700 });
        command("cp", "-a", `${cluster.dataDirectory}/${id}`, `${copied}/${id}`);
        await first.start();
        await cluster.waitUntilFollows(id);
        // What the others say reaches the one or the other.
        const second = cluster.beside(id, copied);
        const addresses = [first, second].map(({ address }) => ({
          hostname: address.host,
          port: address.peerPort,
        }));
        const links = cluster.links.filter(({ to }) => to === id);
        for (const link of links) link.lead(...addresses);
        await second.start();
        // Then each in turn seems dead, and the other takes its place (`src/raft/rejoin/duplicate_ids.ts`).
        let turn = 0;
        const turns = how === "by chance" ? undefined : setInterval(() => {
          turn = 1 - turn;
          for (const link of links) link.lead(...addresses.slice(turn, turn + 1));
        }, 700);
        try {
          await eventually("one of the two to end", 60_000, () => !second.isRunning || !first.isRunning);
          const ended = second.isRunning ? first : second;
          assertGreater(ended.countLogged({ event: "runs_elsewhere" }), 0, ended.lastLines());
          assertEquals(cluster.surprises.splice(0), [`node ${id} ended by itself with exit code 7`]);
        } finally {
          clearInterval(turns);
          await Promise.all([first.kill(), second.kill()]);
        }
        for (const link of links) link.lead(...addresses.slice(0, 1));
        await first.start();
        await putNoted(client, acknowledged, "key", "two");
        await assertAllAgree(cluster, acknowledged);
      }),
  );
}

function logsOf(directory: string): string[] {
  return [...Deno.readDirSync(directory)].map(({ name }) => name).filter((name) => name.startsWith("log-"))
    .sort().reverse();
}

function isThere(program: string): boolean {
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
