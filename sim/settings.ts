/**
 * The settings of a run: cluster size, workload and fault rates. Generated from the seed unless overridden.
 *
 * @module
 */
import { type NetworkConditions, Random } from "./platform/mod.ts";

/** Cluster-wide occurrences of each fault per simulated minute. */
export interface FaultRates {
  readonly partition: number;
  readonly oneWay: number;
  readonly clog: number;
  readonly kill: number;
  readonly powerCut: number;
  /** Power is cut in the middle of a disk operation. */
  readonly cutInOperation: number;
  readonly pause: number;
  readonly clockStep: number;
  readonly clockDrift: number;
  readonly diskStall: number;
  readonly diskError: number;
  /** Some fsyncs fail for a while. */
  readonly syncErrors: number;
  readonly wrongOwner: number;
  readonly diskFull: number;
  readonly bitFlip: number;
  readonly wipe: number;
  readonly addMember: number;
  readonly removeMember: number;
  /** A member changes its address. */
  readonly moveMember: number;
  readonly transfer: number;
  /** A data directory is restored from a backup. */
  readonly restore: number;
  /** A node starts with another directory for a while. */
  readonly otherDirectory: number;
  readonly moveCluster: number;
  /**
   * `--rejoin` or `--new-cluster`, meant for a single start, is left in a node's systemd unit file for a
   * while.
   */
  readonly flagLeft: number;
  /** A node of another cluster takes over a member's address. */
  readonly impostor: number;
  /** A node starts with another node's directory. */
  readonly wrongDirectory: number;
  /** The console command `new-state`. */
  readonly newState: number;
  /** A node is stopped cleanly, as by SIGTERM. */
  readonly stop: number;
  /** Status requests, which must be harmless in every node state. */
  readonly inquiry: number;
  /** A slow state machine, so committed entries queue up over many event loop iterations. */
  readonly slowApply: number;
}

export interface Settings {
  /** Number of initial members. */
  readonly nodes: number;
  /** Number of additional hosts that can become members. */
  readonly spares: number;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: { readonly min: number; readonly max: number };
  readonly clients: number;
  /** Number of clients that use transactions, ranges, leases and watches. */
  readonly storeClients: number;
  /** Number of clients that run the etcd workload. Its model does not support `quotaBytes`. */
  readonly etcdClients: number;
  /** Number of clients that use a queue with groups and limits. They do not support `quotaBytes` either. */
  readonly queueClients: number;
  /** Number of clients that read and write through the promise API of `RpcClient`. */
  readonly libraryClients: number;
  /** Number of applications that make writes through the public client without awaiting them. */
  readonly pipeliningClients: number;
  /** Number of applications that use the public client's watches, leases and locks. */
  readonly coordinationClients: number;
  readonly keys: number;
  /** Mean pause between a client's operations. */
  readonly thinkMs: number;
  /** Maximum concurrent operations per client. */
  readonly inFlight: number;
  /** Duration of the safety phase: the first part of a random run, in which faults are injected. */
  readonly safetyMs: number;
  readonly network: NetworkConditions;
  readonly faults: FaultRates;
  /** Fraction of `bitFlip` faults that delete files instead. */
  readonly fileLossRatio: number;
  /** Probability that a new leader is isolated right after its election or first commit. */
  readonly leaderIsolation: number;
  /** Whether peers authenticate with certificates. */
  readonly hasTls: boolean;
  /** How long nodes keep a connection after its last message. */
  readonly lingerMs: number;
  /**
   * The most entry data in one AppendEntries request, although a single entry may exceed it. Like the next
   * two limits, it is often small, so that runs reach it.
   */
  readonly maxAppendBytes: number;
  readonly maxInflightAppends: number;
  readonly maxBatchCommands: number;
  /**
   * How long each key of a long command, such as a range deletion, takes to apply. Each node multiplies this
   * time by 1, 2 or 3, so that the nodes pause the command at different keys.
   */
  readonly applyStepMs: number;
  readonly shortWrite: number;
  /** How long an fsync takes. The longer it takes, the more faults strike while an fsync is in flight. */
  readonly syncMs: number;
  /**
   * The size at which the log rotates to a new segment. Random runs keep this and `snapshotAfterBytes` small,
   * so that they have many segments and frequent snapshots.
   */
  readonly segmentBytes: number;
  readonly snapshotAfterBytes: number;
  readonly snapshotChunkBytes: number;
  readonly keptLogBytes: number;
  /** How much of the log stays in memory; the rest is read from the disk. */
  readonly loadedLogBytes: number;
  /** If false, nodes start with empty directories and run the bootstrap protocol. */
  readonly isBootstrapped: boolean;
  /** `cluster.bootstrap`. With "manual", the simulated operator consents (`faults/consents.ts`). */
  readonly bootstrap: "auto" | "manual";
  /** The size of each node's watch buffer. By default, it never fills. */
  readonly changeLogBytes?: number;
  /** The socket buffer of client connections. By default, writes are never partial. */
  readonly socketBufferBytes?: number;
  /** The storage quotas of nodes 1, 2 and so on. By default there are none. */
  readonly quotaBytes?: readonly number[];
}

export type SettingsOverride = {
  readonly [Name in keyof Settings]?: Settings[Name] | Partial<Settings[Name]>;
};

/** The duration of an fsync on a fast disk. */
export const SYNC_MS = 0.3;

export const NO_FAULTS: FaultRates = {
  partition: 0,
  oneWay: 0,
  clog: 0,
  kill: 0,
  powerCut: 0,
  cutInOperation: 0,
  pause: 0,
  clockStep: 0,
  clockDrift: 0,
  diskStall: 0,
  diskError: 0,
  syncErrors: 0,
  diskFull: 0,
  bitFlip: 0,
  wipe: 0,
  addMember: 0,
  removeMember: 0,
  moveMember: 0,
  transfer: 0,
  restore: 0,
  otherDirectory: 0,
  moveCluster: 0,
  flagLeft: 0,
  impostor: 0,
  wrongDirectory: 0,
  newState: 0,
  stop: 0,
  inquiry: 0,
  slowApply: 0,
  wrongOwner: 0,
};

/**
 * Settings that disable the promise-based clients and those of the queue, for runs that they would merely
 * slow down.
 */
export const NO_ASYNC_CLIENTS = {
  etcdClients: 0,
  libraryClients: 0,
  pipeliningClients: 0,
  coordinationClients: 0,
  queueClients: 0,
} as const;

export function generateSettings(seed: number, override: SettingsOverride = {}): Settings {
  const random = new Random(seed, "settings");
  /**
   * Returns a random rate from 0 to `max`. It is skewed toward zero, because a run in which everything fails
   * makes no progress.
   */
  const randomRate = (max: number) => random.chance(0.4) ? 0 : max * random.next() ** 3;
  const heartbeatMs = random.pick([50, 100, 200]);
  const coordinationClients = override.coordinationClients ??
    (new Random(seed, "coordination").chance(1 / 8) ? 3 : 0);
  const generated: Omit<Settings, "spares" | "storeClients"> = {
    nodes: random.pick([3, 3, 5]),
    heartbeatMs,
    electionTimeoutMs: { min: heartbeatMs * 6, max: heartbeatMs * 12 },
    clients: 2 + random.below(4),
    keys: 1 + random.below(5),
    thinkMs: random.between(100, 1_500),
    inFlight: random.pick([1, 1, 3]),
    safetyMs: random.between(15_000, 60_000),
    network: generateNetwork(seed, random, randomRate),
    faults: {
      ...NO_FAULTS,
      partition: randomRate(20),
      oneWay: randomRate(20),
      clog: randomRate(15),
      kill: randomRate(20),
      powerCut: randomRate(20),
      cutInOperation: randomRate(20),
      pause: randomRate(15),
      clockStep: randomRate(10),
      clockDrift: randomRate(10),
      diskStall: randomRate(15),
      diskError: randomRate(6),
      diskFull: randomRate(4),
      bitFlip: randomRate(3),
      wipe: randomRate(2),
      slowApply: new Random(seed, "slow").pick([0, 0, 0, 10, 60]),
      syncErrors: new Random(seed, "fsync errors").pick([0, 0, 3, 10]),
      wrongOwner: new Random(seed, "owner").pick([0, 0, 0, 4]),
    },
    fileLossRatio: 0.5,
    // Separate random streams, so the seed's other settings are unaffected.
    etcdClients: new Random(seed, "etcd").pick([0, 0, 0, 2]),
    queueClients: new Random(seed, "queue").chance(1 / 8) ? 3 : 0,
    libraryClients: new Random(seed, "library").pick([0, 0, 0, 2]),
    pipeliningClients: new Random(seed, "pipelining").chance(1 / 6) ? 1 : 0,
    coordinationClients,
    // Small enough to force resyncs of their watches, and at 48 bytes to split most frames.
    ...(coordinationClients > 0 && {
      changeLogBytes: 500,
      socketBufferBytes: new Random(seed, "socket buffers").pick([48, 200, Infinity]),
    }),
    hasTls: new Random(seed, "tls").chance(0.3),
    leaderIsolation: new Random(seed, "ambushes").pick([0, 0, 0, 0, 0, 0, 0.5, 0.9]),
    loadedLogBytes: new Random(seed, "loaded").pick([0, 1_000, 1_000_000]),
    maxBatchCommands: new Random(seed, "at once").pick([1, 3, 512, 512]),
    applyStepMs: new Random(seed, "slices").pick([0, 0, 3, 10]),
    syncMs: new Random(seed, "fsync").pick([SYNC_MS, SYNC_MS, 5, 50]),
    lingerMs: random.chance(0.05) ? 0 : 10_000,
    maxAppendBytes: random.pick([64, 1_000, 1_000_000]),
    maxInflightAppends: random.pick([1, 4, 64]),
    shortWrite: randomRate(0.2),
    segmentBytes: random.pick([1_024, 8_192, 65_536]),
    snapshotAfterBytes: random.pick([500, 4_000, 30_000]),
    snapshotChunkBytes: random.pick([50, 500, 100_000]),
    keptLogBytes: random.pick([0, 1_000, 100_000]),
    isBootstrapped: random.chance(0.7),
    bootstrap: new Random(seed, "bootstrap").pick(["auto", "manual"] as const),
  };
  const spares = random.pick([0, 1, 2]);
  const churn = random.chance(0.5) ? 1 : 0;
  const members = {
    addMember: churn * random.between(2, 20),
    removeMember: churn * random.between(1, 15),
    moveMember: churn * randomRate(5),
    transfer: randomRate(15),
  };
  const restored = random.chance(0.5) ? 1 : 0;
  const directories = {
    restore: restored * random.between(1, 10),
    otherDirectory: restored * randomRate(8),
    moveCluster: restored * randomRate(4),
    flagLeft: restored * randomRate(6),
    impostor: restored * randomRate(6),
    wrongDirectory: restored * randomRate(6),
  };
  const newState = random.chance(0.3) ? random.between(1, 30) : 0;
  const storeClients = random.pick([0, 0, 1, 3]);
  const operator = { newState, stop: randomRate(20), inquiry: randomRate(60) };
  return mergeSettings(
    {
      ...generated,
      spares,
      storeClients,
      faults: { ...generated.faults, ...members, ...directories, ...operator },
    },
    override,
  );
}

function mergeSettings(settings: Settings, override: SettingsOverride): Settings {
  const result: Record<string, unknown> = { ...settings };
  for (const [name, value] of Object.entries(override)) {
    const old = result[name];
    result[name] = typeof value === "object" && typeof old === "object" ? { ...old, ...value } : value;
  }
  return result as unknown as Settings;
}

function generateNetwork(
  seed: number,
  random: Random,
  randomRate: (max: number) => number,
): Settings["network"] {
  return {
    // One run in four spans zones or regions, where batches overlap (`src/raft/pacing.ts`).
    minDelayMs: new Random(seed, "distance").pick([0.2, 0.2, 0.2, 0.2, 0.2, 0.2, 3, 20]),
    meanDelayMs: random.between(0.2, 3) * random.pick([1, 1, 10]),
    loss: randomRate(0.3),
    duplicate: randomRate(0.5),
    replayUpToMs: random.pick([5, 500, 5_000]),
    straggle: randomRate(0.3),
    straggleUpToMs: random.pick([20, 500, 3_000]),
  };
}
