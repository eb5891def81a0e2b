/**
 * Upgrades three nodes from the last release to the working tree, one at a time, while applications of both
 * versions use them. Then opens what each release has stored.
 *
 * @module
 */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { setTimeout as delay } from "node:timers/promises";
import { type Client, createClient } from "../../../src/client/public.ts";
import { RELEASES } from "../../fixtures/released.ts";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { type BackgroundWork, prepareNewSettings, preparePurge } from "./background_work.ts";
import { type Build, buildCurrent, buildRelease } from "./builds.ts";
import { verifyEarlierRelease } from "./earlier_releases.ts";
import { storeHeldJobs, storeJobsDueSoon, verifyHeldJobs, verifyJobsDueSoon } from "./held_jobs.ts";
import { NewFeatures } from "./new_features.ts";
import { assertOldClientsObeyGroups, assertOldClientsObeyTenants } from "./old_clients.ts";
import { endOpenOutcomes, storeOpenOutcomes, storeParent } from "./open_outcomes.ts";
import { openFile, type SavedFiles, saveFiles, verifySavedFiles } from "./saved_files.ts";
import { bringTenantsToLimits } from "./tenants_at_limits.ts";
import { storeWaitingJobs, verifyWaitingJobs } from "./waiting_jobs.ts";
import { type Pauses, TIMEOUT_MS, Workload } from "./workload.ts";

/** Small enough that nodes take snapshots and drop their logs during the run. */
const STORAGE = { segmentBytes: 65_536, snapshotAfterBytes: 262_144 };
const EXIT_NEEDS_NEWER_VERSION = 10;

export interface UpgradeOptions {
  /** How long the applications run after each step, at least. */
  readonly stepMs: number;
  readonly pauses: Pauses;
  /** How many jobs each purge deletes, and how many groups get new settings, while the level rises. */
  readonly backlog: number;
  /** Whether to fail if any of that work ends before the level has risen. It needs a large `backlog`. */
  readonly requiresOverlap: boolean;
  /** Whether to also build the releases before the last, and open what each release stores. */
  readonly opensEarlierReleases: boolean;
  readonly log: (line: string) => void;
}

/** @throws at the first violation */
export async function runUpgrade(options: UpgradeOptions): Promise<void> {
  const { log } = options;
  await using cluster = new NodeCluster({ storage: STORAGE, hasHttp: true });
  const versions = Object.keys(RELEASES);
  log("building the last release and the working tree");
  const old = await buildRelease(versions.pop()!, cluster.directory);
  const current = await buildCurrent(cluster.directory);
  await upgradeCluster(cluster, old, current, options);
  if (!options.opensEarlierReleases) return;
  await cluster.killAll();
  for (const version of [...versions, old.version]) {
    log(`opening a directory, a backup and an export of ${version}`);
    const release = version === old.version ? old : await buildRelease(version, cluster.directory);
    await verifyEarlierRelease(release, current);
  }
}

async function upgradeCluster(
  cluster: NodeCluster,
  old: Build,
  current: Build,
  options: UpgradeOptions,
) {
  const { stepMs, pauses, log } = options;
  await using cleanup = new AsyncDisposableStack();
  const nodes = new Nodes(cluster);
  const workloads: Workload[] = [];
  const step = async (what: string, act: () => Promise<unknown>) => {
    log(what);
    await act();
    await Promise.all([delay(stepMs), ...workloads.map((workload) => workload.waitForProgress())]);
    // This compares the nodes' digests. Each version's CLI must understand the other's nodes.
    for (const build of [old, current]) await nodes.run(build, "status", "--wait", "healthy");
    assertEquals(cluster.unexpectedExits, []);
  };

  try {
    await step(`starting three nodes of ${old.version}`, () => nodes.startAll(old));
    const [oldClient, client] = [
      cleanup.use(await nodes.connect(old)),
      cleanup.use(await nodes.connect(current)),
    ];
    // With history, a watch can resume at a node that has restarted from a snapshot.
    await oldClient.history.enable();
    const { version } = await oldClient.put("locked-count", "0");
    cleanup.use(await storeWaitingJobs(oldClient));
    await storeHeldJobs(oldClient, nodes.httpUrl);
    await storeOpenOutcomes(oldClient, nodes.httpUrl);
    const files = await saveFiles(cluster.directory, oldClient, (...args) => nodes.run(old, ...args));
    for (const build of [old, current]) {
      workloads.push(
        cleanup.use(new Workload(build, await nodes.connect(build), nodes.servers, version, pauses)),
      );
    }
    const features = new NewFeatures(client, nodes.httpUrl);
    await features.assertQueriesRefused();

    await step("upgrading node 1", () => nodes.restart(1, current));
    await step(`node 2, of ${old.version}, installs a snapshot of node 1`, () => nodes.resync(2, 1));
    await step(`node 1 installs a snapshot of node 3, of ${old.version}`, () => nodes.resync(1, 3));
    await step("upgrading node 2, and killing it as the leader", async () => {
      await nodes.restart(2, current);
      await nodes.makeLeader(2);
      await cluster.node(2).kill();
      await cluster.node(2).start();
    });
    await step("new features are off under a leader of either version", async () => {
      for (const leader of [3, 1]) {
        await nodes.makeLeader(leader);
        await features.assertBelowLevel();
      }
    });
    await step("rolling node 1 back with a snapshot that it wrote, and upgrading it again", async () => {
      await nodes.run(current, "snapshot", "--node", "1");
      await nodes.restart(1, old);
      await nodes.run(old, "status", "--wait", "healthy");
      await nodes.restart(1, current);
    });
    await step(
      "upgrading node 3 during purges and changes of settings; limits hold, and new features work",
      async () => {
        await crossLevel(nodes, old, current, options);
        await storeParent(client, (...args) => nodes.run(old, ...args));
        await verifyHeldJobs(oldClient);
        await features.assertAboveLevel();
        for (const check of [assertOldClientsObeyGroups, assertOldClientsObeyTenants]) {
          await check(client, oldClient, (...args) => nodes.run(old, ...args));
        }
      },
    );
    await step(`${old.version} refuses the directory of node 3, which then leads`, async () => {
      await nodes.run(current, "snapshot", "--node", "3");
      await nodes.assertRefuses(3, old, current);
      await nodes.makeLeader(3);
    });

    log("checking the results");
    await Promise.all(workloads.map((workload) => workload.finish()));
    for (const each of [oldClient, client]) {
      await verifyWaitingJobs(each);
      for (const workload of workloads) await workload.verify(each);
    }
    const lockRounds = workloads.reduce((sum, { rounds }) => sum + rounds.locks, 0);
    assertEquals((await client.get("locked-count"))?.text, `${lockRounds}`, "the lock excluded");
    log(`restoring a backup and importing an export of ${old.version}`);
    await verifyOldFiles(current, files);
    log(`releasing a waiting job, here and in a backup of ${current.version}`);
    await verifyParent(nodes, current, oldClient, `${cluster.directory}/current.backup`);
    for (const { rounds } of workloads) log(`completed rounds: ${JSON.stringify(rounds)}`);
  } catch (error) {
    console.error(cluster.lastLines());
    throw error;
  }
}

function verifyOldFiles(current: Build, files: SavedFiles): Promise<void> {
  return verifySavedFiles(current, files, async (restored) => {
    await verifyHeldJobs(restored);
    await endOpenOutcomes(restored, { hasParent: false });
  });
}

async function verifyParent(
  nodes: Nodes,
  current: Build,
  oldClient: Client,
  backupPath: string,
): Promise<void> {
  const release = (client: Client) => endOpenOutcomes(client, { hasParent: true });
  await nodes.run(current, "backup", backupPath);
  await release(oldClient);
  await openFile(current, "restore", backupPath, release);
}

/**
 * Upgrades the last node, so that the level rises while tenants are at their limits, jobs are falling due, and
 * both builds are purging and changing settings. Then checks the outcomes.
 */
async function crossLevel(
  nodes: Nodes,
  old: Build,
  current: Build,
  { backlog, requiresOverlap }: UpgradeOptions,
): Promise<void> {
  await using oldClient = await nodes.connect(old);
  await using client = await nodes.connect(current);
  const { httpUrl } = nodes;
  const works = new Map<string, BackgroundWork>();
  for (const [{ version }, starter] of [[old, oldClient], [current, client]] as const) {
    const options = { client: starter, version, httpUrl, backlog };
    for (const scope of ["group", "tenant", "queue"] as const) {
      works.set(`${version}'s purge of a ${scope}`, await preparePurge(scope, options));
    }
    works.set(`${version}'s change of settings`, await prepareNewSettings(options));
  }
  const verifyTenants = await bringTenantsToLimits(oldClient, httpUrl);

  const raiseLevel = await nodes.upgradeLast(current);
  await storeJobsDueSoon(client);
  await Promise.all(works.values().map((work) => work.start()));
  await raiseLevel();
  if (requiresOverlap) {
    await Promise.all(
      works.entries().map(async ([name, work]) =>
        assert(await work.isInProgress(), `${name} ended too early`)
      ),
    );
  }
  await Promise.all([...works.values().map((work) => work.finish()), verifyJobsDueSoon(client)]);
  await verifyTenants(client);
}

/** What an operator does to the nodes. */
class Nodes {
  readonly servers: readonly string[];
  readonly configArgs: readonly string[];
  /** The JSON API of node 1. */
  readonly httpUrl: string;
  readonly #cluster: NodeCluster;

  constructor(cluster: NodeCluster) {
    this.#cluster = cluster;
    this.servers = cluster.servers.map(({ host, port }) => `${host}:${port}`);
    this.configArgs = ["--config", `${cluster.directory}/node-1.toml`];
    const { host, httpPort } = cluster.node(1).address;
    this.httpUrl = `http://${host}:${httpPort}`;
  }

  run(build: Build, ...args: string[]): Promise<string> {
    return build.run(...args, ...this.configArgs, "--timeout", `${TIMEOUT_MS}ms`);
  }

  connect({ library }: Build): Promise<Client> {
    return library.connect(this.servers, { timeoutMs: TIMEOUT_MS });
  }

  async startAll({ program }: Build): Promise<void> {
    for (const node of this.#cluster.nodes) node.program = program;
    await this.#cluster.startAll();
  }

  async restart(id: number, { program }: Build): Promise<void> {
    const node = this.#cluster.node(id);
    assertEquals(await node.terminate(), 0);
    node.program = program;
    await node.start();
    await this.#cluster.waitUntilFollows(id);
  }

  /**
   * Upgrades node 3, but keeps the feature level down until the returned function is called. The work that
   * should be in progress when the level rises would not outlast a restart.
   */
  async upgradeLast({ program, version }: Build): Promise<() => Promise<void>> {
    const cluster = this.#cluster;
    const hasRisen = async () => (await cluster.waitForStatus(1)).configuration.levels?.at(-1) === version;
    assertEquals(await cluster.node(3).terminate(), 0);
    // A leader raises the level only when it has heard from every node, which the next one will not have.
    cluster.node(2).pause();
    await eventually("no leader", TIMEOUT_MS, async () => (await cluster.waitForStatus(1)).role !== "leader");
    cluster.node(3).program = program;
    await cluster.node(3).start();
    await cluster.waitForLeader();
    return async () => {
      assert(!await hasRisen(), "the level rose too early");
      cluster.node(2).resume();
      await eventually("the feature level", TIMEOUT_MS, hasRisen);
    };
  }

  /** Checks that `old` does not start on a node's directory, and asks for `current`. */
  async assertRefuses(id: number, old: Build, current: Build): Promise<void> {
    const node = this.#cluster.node(id);
    await node.terminate();
    const args = ["--node", `${id}`, ...this.configArgs, "--data", this.#cluster.dataDirectory];
    const { code, out, err } = await old.tryRun(...args);
    assertStringIncludes(out + err, `requires drafty ${current.version} or later`);
    assertEquals(code, EXIT_NEEDS_NEWER_VERSION);
    await node.start();
  }

  async makeLeader(id: number): Promise<void> {
    using client = this.#cluster.client();
    await eventually(`node ${id} to lead`, TIMEOUT_MS, async () => {
      await client.transfer(id).catch(() => {});
      return await this.#cluster.leader() === id;
    });
  }

  /** Empties a node's directory, so that it has to install the snapshot of `leader`. */
  async resync(id: number, leader: number): Promise<void> {
    const node = this.#cluster.node(id);
    await this.makeLeader(leader);
    await node.terminate();
    await Deno.remove(`${this.#cluster.dataDirectory}/${id}`, { recursive: true });
    using client = this.#cluster.client({ servers: [this.#cluster.servers[leader - 1]!] });
    // The leader keeps megabytes of entries for the stopped node. This database has no history to keep them too.
    await using store = createClient(this.servers[leader - 1]!, { timeoutMs: TIMEOUT_MS });
    const fill = () => store.database("filler").put(["filler"], new Uint8Array(STORAGE.segmentBytes / 2));
    await eventually(`node ${leader} to drop the start of its log`, TIMEOUT_MS, async () => {
      await Promise.all(Array.from({ length: 32 }, fill));
      await client.snapshot();
      return (await client.status()).firstLogIndex > 1;
    });
    await node.start();
    const isInstalled = () => node.countLogged({ event: "snapshot_installed" }) > 0;
    await eventually(`node ${id} to install a snapshot`, TIMEOUT_MS, isInstalled);
  }
}
