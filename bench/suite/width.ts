/**
 * The `width` part: every operation, through every interface that has it. Each interface gets a new cluster,
 * and runs the table from top to bottom, with a twentieth of `--keys` to warm up, then with a tenth, and then with all.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { draftyDriver, etcdctlDriver } from "../width/command_drivers.ts";
import { denoKvDriver, jsonApiDriver, libraryDriver } from "../width/drivers.ts";
import type { Driver, Task } from "../width/task.ts";
import { DraftyCluster } from "./drafty_cluster.ts";
import { EtcdCluster } from "./etcd_cluster.ts";
import { waitForSnapshots } from "./host.ts";
import { installCommand } from "./installed_command.ts";
import { report, run, type Settings, timeMs } from "./measurement.ts";
import { FASTEST } from "./width_report.ts";

interface Operation {
  readonly label: string;
  /** It handles one item per this many keys. By default it handles every key, and is a bulk operation. */
  readonly keysPerItem?: number;
  /** Default: 1. */
  readonly inflight?: number;
  /** Whether later operations need its effect, so that it is run, untimed, for an interface that lacks it. */
  readonly isNeeded?: boolean;
  /** An untimed operation that prepares it. */
  readonly setUp?: string;
  /** An untimed operation that checks its effect. */
  readonly check?: string;
  /** For a bulk operation, the one whose fastest interface it is compared with. By default, itself. */
  readonly like?: string;
}

const OPERATIONS: Readonly<Record<string, Operation>> = {
  load: { label: "Load in transactions of 100", inflight: 8, isNeeded: true },
  get: { label: "Get", keysPerItem: 10, inflight: 64 },
  list: { label: "List a prefix" },
  listJson: { label: "List a prefix as JSON", like: "list" },
  count: { label: "Count a prefix", keysPerItem: 5_000 },
  replay: { label: "Replay changes to a watch" },
  export: { label: "Export", like: "list" },
  backup: { label: "Back up" },
  restore: { label: "Restore" },
  join: { label: "A new member catches up" },
  put: { label: "Put", keysPerItem: 10, inflight: 64 },
  getPast: { label: "Get at a past revision", keysPerItem: 10, inflight: 64 },
  keyHistory: { label: "Read a key's history", keysPerItem: 10, inflight: 64 },
  transaction: { label: "Transaction with a check", keysPerItem: 10, inflight: 64 },
  createWatches: { label: "Create watches", keysPerItem: 10, inflight: 64 },
  deliver: { label: "Put, and see it in a watch", keysPerItem: 100 },
  lease: { label: "Grant, use and revoke a lease", keysPerItem: 20, inflight: 64, check: "areRevoked" },
  lock: { label: "Take and release a lock", keysPerItem: 20, inflight: 64, check: "areReleased" },
  putLarge: { label: "Put 1 MB", keysPerItem: 2_000 },
  getLarge: { label: "Get 1 MB", keysPerItem: 2_000 },
  listQueue: { label: "List a queue", setUp: "enqueue" },
  purgeQueue: { label: "Purge a queue" },
  deleteRange: { label: "Delete a prefix", isNeeded: true },
  revert: { label: "Revert that deletion", like: "load", check: "countKeys" },
  import: { label: "Import", setUp: "deleteRange", like: "load", check: "list" },
  listLeases: { label: "List 1,000 leases", keysPerItem: 5_000, setUp: "grantLeases" },
  renew: { label: "Renew leases", keysPerItem: 10, inflight: 64 },
};
/** A command line starts a process for each call, so it makes only this many, one at a time. */
const MAX_COMMAND_CALLS = 20;

type RunTask = (task: Task) => Promise<{ result: number; ms: number }>;

interface Interface {
  readonly operations: readonly string[];
  readonly run: RunTask;
  /** Runs what this interface lacks, and what is untimed. */
  readonly runOthers: RunTask;
  readonly database?: string;
  readonly isCommandLine?: boolean;
  /** The interface of etcd that it is compared with. Undefined for those of etcd itself. */
  readonly peer?: "etcd" | "etcdctl";
}

/** Durations by interface, number of keys and operation. */
type Times = Map<string, number>;

export async function measureWidth(settings: Settings): Promise<void> {
  if (settings.keys % 2_000 !== 0) throw new Error(`--keys must be a multiple of 2000, got ${settings.keys}`);
  const interfaces = await prepareInterfaces(settings);
  const sizes = [settings.keys / 10, settings.keys];
  for (let round = 0; round < settings.rounds; round++) {
    const times: Times = new Map();
    const order = round % 2 === 0 ? Object.entries(interfaces) : Object.entries(interfaces).reverse();
    for (const [name, each] of order) {
      report({ progress: `round ${round + 1} of ${settings.rounds}: ${name}` });
      await measureInterface(settings, name, each, [settings.keys / 20, ...sizes], times)
        .catch((error) => report({ error: `${name}, round ${round + 1}: ${error}` }));
    }
    for (const keys of sizes) reportTimes(interfaces, times, keys, keys !== settings.keys);
  }
}

async function prepareInterfaces(settings: Settings): Promise<Record<string, Interface>> {
  const { folder, programs } = settings;
  const bundle = `${folder}/drivers.mjs`;
  const source = fileURLToPath(new URL("../width/drivers.ts", import.meta.url));
  await run(Deno.execPath(), ["bundle", "--output", bundle, source]);
  const spawning = (program: string, ...args: string[]): RunTask => async (task) =>
    JSON.parse(await run(program, [...args, JSON.stringify(task)], { DENO_KV_ACCESS_TOKEN: "any" }));
  const onDeno = (driver: string) =>
    spawning(Deno.execPath(), "run", "-A", "--unstable-kv", "--no-config", bundle, driver);
  const [library, go] = [onDeno("library"), spawning(`${folder}/width-load`)];
  // A driver touches its client only when an operation runs.
  const listOperations = (create: (client: never) => Driver) => Object.keys(create(undefined as never));
  const ofDrafty = { runOthers: library, peer: "etcd" } as const;
  const etcd = { operations: (await run(`${folder}/width-load`, [])).split("\n"), run: go, runOthers: go };
  return {
    "Library, Deno": { ...ofDrafty, operations: listOperations(libraryDriver), run: library },
    "Library, Node": {
      ...ofDrafty,
      operations: listOperations(libraryDriver),
      run: spawning("node", bundle, "library"),
    },
    "CLI": { ...ofDrafty, ...inProcess(draftyDriver(await installCommand(settings))), peer: "etcdctl" },
    "JSON API": { ...ofDrafty, operations: listOperations(jsonApiDriver), run: onDeno("jsonApi") },
    "Deno KV": {
      ...ofDrafty,
      operations: listOperations(denoKvDriver),
      run: onDeno("denoKv"),
      database: "default",
    },
    "openKv": {
      ...ofDrafty,
      operations: listOperations(denoKvDriver),
      run: onDeno("openKv"),
      database: "default",
    },
    "etcd API": { ...etcd, peer: "etcd" },
    etcd,
    "etcdctl": { ...inProcess(etcdctlDriver(programs.etcd)), runOthers: go },
  };
}

function inProcess(driver: Driver): Pick<Interface, "operations" | "run" | "isCommandLine"> {
  return {
    operations: [...Object.keys(driver), "join"],
    isCommandLine: true,
    async run(task) {
      let result = 0;
      const ms = await timeMs(async () => result = await driver[task.operation]!(task));
      return { result, ms };
    },
  };
}

async function measureInterface(
  settings: Settings,
  name: string,
  { operations, run, runOthers, database = "", isCommandLine, peer }: Interface,
  sizes: readonly number[],
  times: Times,
): Promise<void> {
  await using cluster = peer === undefined ? new EtcdCluster(settings) : new DraftyCluster(settings);
  await cluster.startAll();
  const { httpAddress } = await cluster.findLeader();
  const readTerm = async () => cluster instanceof DraftyCluster && (await cluster.waitForStatus(1)).term;
  const firstTerm = await readTerm();
  const server = cluster instanceof DraftyCluster ? (await cluster.findLeader()).server : undefined;
  const clientAddress = server ? `${server.host}:${server.port}` : "";
  const folder = Deno.makeTempDirSync({ dir: settings.folder });
  for (const keys of sizes) {
    const base = { keys, count: keys, inflight: 8, clientAddress, httpAddress, database, folder };
    let task: Task = { ...base, operation: "revision", emptyRevision: 0, loadedRevision: 0 };
    const prepare = async (operation: string, count = keys) =>
      (await runOthers({ ...task, operation, count })).result;
    await prepare("clear");
    task = { ...task, emptyRevision: await prepare("revision") };
    for (const [operation, row] of Object.entries(OPERATIONS)) {
      const { label, keysPerItem, inflight = 1, isNeeded, setUp, check } = row;
      if (operations.includes(operation)) {
        if (keys === settings.keys) report({ progress: `  ${label}` });
        if (setUp !== undefined) await prepare(setUp);
        const calls = isCommandLine && keysPerItem ? MAX_COMMAND_CALLS * keys / settings.keys : Infinity;
        const count = Math.ceil(Math.min(keys / (keysPerItem ?? 1), calls));
        const { result, ms } = operation === "join"
          ? { result: count, ms: await cluster.timeJoinMs() }
          : await run({ ...task, operation, count, inflight: isCommandLine ? 1 : inflight });
        const right = check === undefined ? result : Math.min(result, await prepare(check, count));
        if (right !== count) throw new Error(`${operation} got ${right} of ${count} results right`);
        times.set(`${name}|${keys}|${operation}`, ms);
      } else if (isNeeded) await prepare(operation);
      if (operation !== "load") continue;
      task = { ...task, loadedRevision: await prepare("revision") };
      await waitForSnapshots(cluster.pids);
    }
  }
  if (await readTerm() !== firstTerm) throw new Error("the operations caused an election");
  Deno.removeSync(folder, { recursive: true });
}

function reportTimes(
  interfaces: Record<string, Interface>,
  times: Times,
  keys: number,
  detail: boolean,
): void {
  const own = Object.entries(interfaces).filter(([, { peer }]) => peer !== undefined);
  const find = (name: string | undefined, operation: string) => times.get(`${name}|${keys}|${operation}`);
  for (const [operation, { label, like = operation, keysPerItem = 1 }] of Object.entries(OPERATIONS)) {
    const isBulk = keysPerItem === 1;
    // A command line makes fewer small calls than the other interfaces, so its time is not comparable.
    const comparable = own.filter(([, { isCommandLine }]) => isBulk || !isCommandLine).map(([name]) => name);
    const fastestMs = Math.min(...comparable.map((name) => find(name, like) ?? Infinity));
    for (const [name, { peer }] of own) {
      const [value, peerMs] = [find(name, operation), find(peer, operation)];
      if (value === undefined) continue;
      const metric = { name: `${label}; ${name}; ${keys} keys`, unit: "ms", detail } as const;
      report({ metric, side: "drafty", value });
      if (peerMs !== undefined) report({ metric, side: "etcd", value: peerMs });
      if (comparable.includes(name) && (isBulk || peerMs === undefined)) {
        report({ metric, side: FASTEST, value: fastestMs });
      }
    }
  }
}
