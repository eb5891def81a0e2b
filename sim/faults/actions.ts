/**
 * Faults as plain data, so that a fault plan can be generated from a seed, printed and shrunk.
 *
 * @module
 */
import type { NodeId, RequestedRole } from "../../src/raft/mod.ts";
import { Random } from "../platform/mod.ts";
import type { FaultRates, Settings } from "../settings.ts";

const LOST_FILES = {
  firstSegment: "the first segment of its log",
  middleSegment: "a segment in the middle of its log",
  lastSegment: "the last segment of its log",
  allSegments: "all segments of its log",
  zeroedEnd: "the end of its log, which reads as zeros",
  truncatedEnd: "the end of its log, which is cut off",
  snapshot: "its snapshot",
} as const;

export type LostFiles = keyof typeof LOST_FILES;

export type Fault =
  /** Nodes of different groups cannot reach each other; a node in two groups bridges them. */
  | { readonly kind: "partition"; readonly groups: readonly (readonly NodeId[])[] }
  /** Cuts a link in one direction. Node 0 means the clients. */
  | { readonly kind: "cut"; readonly from: NodeId; readonly to: NodeId }
  /** Restores all links. */
  | { readonly kind: "heal" }
  | { readonly kind: "clog"; readonly from: NodeId; readonly to: NodeId; readonly forMs: number }
  | { readonly kind: "kill"; readonly node: NodeId }
  /**
   * Graceful shutdown, as on SIGTERM: the node transfers leadership, responds to pending requests and seals
   * its log.
   */
  | { readonly kind: "stop"; readonly node: NodeId }
  | { readonly kind: "powerCut"; readonly node: NodeId }
  | { readonly kind: "cutInOperation"; readonly node: NodeId; readonly operations: number }
  | { readonly kind: "pause"; readonly node: NodeId; readonly forMs: number }
  | { readonly kind: "clockStep"; readonly node: NodeId; readonly byMs: number }
  | { readonly kind: "clockDrift"; readonly node: NodeId; readonly rate: number }
  /** Slows down the state machine; 0 clears the fault. */
  | { readonly kind: "slowApply"; readonly node: NodeId; readonly msPerCommand: number }
  /** Delays fsyncs by up to `upToMs`; 0 clears the fault. */
  | { readonly kind: "diskStall"; readonly node: NodeId; readonly upToMs: number }
  /** The next fsync or append fails. */
  | { readonly kind: "diskError"; readonly node: NodeId; readonly operation: "sync" | "append" }
  /** This fraction of fsyncs fails, also during recovery; 0 clears the fault. */
  | { readonly kind: "syncErrors"; readonly node: NodeId; readonly ratio: number }
  | { readonly kind: "diskFull"; readonly node: NodeId; readonly isFull: boolean }
  /** A script gives the directory to another user, or gives it back with broader file modes. */
  | { readonly kind: "wrongOwner"; readonly node: NodeId; readonly isWrong: boolean }
  /** Flips a durable bit in one of the node's files. */
  | { readonly kind: "bitFlip"; readonly node: NodeId }
  /** Stops the node and deletes files from its directory, or the end of its log. */
  | { readonly kind: "fileLoss"; readonly node: NodeId; readonly files: LostFiles }
  | { readonly kind: "wipe"; readonly node: NodeId }
  /** Copies the data directory of a running node. */
  | { readonly kind: "backUp"; readonly node: NodeId }
  /**
   * Restores the node's backup. `"files"` overwrites the files in place, `"copies"` creates new files, and
   * `"image"` restores a disk image, which the node cannot detect locally.
   */
  | { readonly kind: "restore"; readonly node: NodeId; readonly as: "files" | "copies" | "image" }
  /** Swaps the node's directory with a second one, which is initially empty. */
  | { readonly kind: "otherDirectory"; readonly node: NodeId }
  /** Restarts all nodes from copies of their directories. */
  | { readonly kind: "moveCluster"; readonly isClean: boolean }
  /** Gives the node a copy of the directory of node `of`; 0 restores its own. */
  | { readonly kind: "wrongDirectory"; readonly node: NodeId; readonly of: NodeId }
  /** Starts or stops a node of another cluster at this node's address. */
  | { readonly kind: "impostor"; readonly node: NodeId; readonly isPresent: boolean }
  /**
   * Adds `--rejoin` or `--new-cluster` to every later start of the node, as if an operator had left that
   * one-time flag in a systemd unit file, or removes the flag again.
   */
  | {
    readonly kind: "flagLeft";
    readonly node: NodeId;
    readonly flag: "rejoin" | "newCluster";
    readonly isLeft: boolean;
  }
  /**
   * The operator registers the node as a member. The next two faults, `removeMember` and `moveMember`, are
   * operator requests too.
   */
  | { readonly kind: "addMember"; readonly node: NodeId }
  | { readonly kind: "removeMember"; readonly node: NodeId }
  | { readonly kind: "moveMember"; readonly node: NodeId }
  /** Transfers leadership to `node`; 0 lets the leader choose. */
  | { readonly kind: "transfer"; readonly node: NodeId }
  /** Sends the requests used by `status`, `members`, `explain` and the dashboard. */
  | { readonly kind: "inquiry"; readonly node: NodeId }
  /** Runs the console command `new-state`. */
  | { readonly kind: "newState"; readonly node: NodeId; readonly role: RequestedRole };

/** A scheduled fault. */
export interface Action {
  readonly atMs: number;
  readonly fault: Fault;
}

/** Generates the fault plan for a seed, sorted by time. */
export function generatePlan(seed: number, settings: Settings): Action[] {
  const random = new Random(seed, "plan");
  const nodes = Array.from({ length: settings.nodes + settings.spares }, (_, i) => i + 1);
  const actions: Action[] = [];
  for (const [name, perMinute] of Object.entries(settings.faults) as [keyof FaultRates, number][]) {
    if (perMinute <= 0) continue;
    const meanGapMs = 60_000 / perMinute;
    const gapMs = () => -Math.log(1 - random.next()) * meanGapMs;
    for (let atMs = gapMs(); atMs < settings.safetyMs; atMs += gapMs()) {
      for (const action of randomFault(name, atMs, nodes, random)) actions.push(action);
    }
  }
  // A separate random stream, so the rest of the plan is unaffected.
  const losses = new Random(seed, "file losses");
  return actions.sort((a, b) => a.atMs - b.atMs).map(({ atMs, fault }) => {
    if (fault.kind !== "bitFlip" || !losses.chance(settings.fileLossRatio)) return { atMs, fault };
    const files = losses.pick(Object.keys(LOST_FILES) as LostFiles[]);
    return { atMs, fault: { kind: "fileLoss", node: fault.node, files } };
  });
}

/** Generates one fault and, if it is a lasting one, the action that clears it. */
function randomFault(
  name: keyof FaultRates,
  atMs: number,
  nodes: readonly NodeId[],
  random: Random,
): Action[] {
  const node = random.pick(nodes);
  const untilMs = atMs + random.between(100, 5_000);
  const lasting = (fault: Fault, end: Fault): Action[] => [{ atMs, fault }, { atMs: untilMs, fault: end }];
  const once = (fault: Fault): Action[] => [{ atMs, fault }];
  switch (name) {
    case "partition":
      return lasting(randomPartition(nodes, random), { kind: "heal" });
    case "oneWay":
      return lasting({ kind: "cut", from: node, to: pickOtherNode(node, nodes, random) }, { kind: "heal" });
    case "clog": {
      const to = pickOtherNode(node, nodes, random);
      return once({ kind: "clog", from: node, to, forMs: random.between(10, 5_000) });
    }
    case "kill":
    case "stop":
    case "inquiry":
      return once({ kind: name, node });
    case "powerCut":
      // Occasionally all hosts lose power together.
      return random.chance(0.15)
        ? nodes.map((each) => ({ atMs, fault: { kind: "powerCut", node: each } }))
        : once({ kind: "powerCut", node });
    case "cutInOperation":
      return once({ kind: "cutInOperation", node, operations: 1 + random.below(8) });
    case "pause":
      return once({ kind: "pause", node, forMs: random.between(10, 3_000) });
    case "clockStep":
      return once({
        kind: "clockStep",
        node,
        byMs: random.between(-1, 1) * random.pick([100, 10_000, 3_600_000]),
      });
    case "clockDrift":
      return lasting(
        { kind: "clockDrift", node, rate: random.pick([0.5, 0.8, 1.25, 2]) },
        { kind: "clockDrift", node, rate: 1 },
      );
    case "diskStall":
      return lasting(
        { kind: "diskStall", node, upToMs: random.pick([20, 200, 2_000]) },
        { kind: "diskStall", node, upToMs: 0 },
      );
    case "slowApply": {
      const slow = { kind: "slowApply", node } as const;
      return lasting({ ...slow, msPerCommand: random.pick([5, 50, 200]) }, { ...slow, msPerCommand: 0 });
    }
    case "diskError":
      return once({ kind: "diskError", node, operation: random.pick(["sync", "append"]) });
    case "syncErrors": {
      const errors = { kind: "syncErrors", node } as const;
      return lasting({ ...errors, ratio: random.pick([0.1, 0.5]) }, { ...errors, ratio: 0 });
    }
    case "diskFull":
      return lasting({ kind: "diskFull", node, isFull: true }, { kind: "diskFull", node, isFull: false });
    case "wrongOwner":
      return lasting({ kind: name, node, isWrong: true }, { kind: name, node, isWrong: false });
    case "bitFlip":
    case "wipe":
    case "addMember":
    case "removeMember":
    case "moveMember":
      return once({ kind: name, node });
    case "transfer":
      return once({ kind: "transfer", node: random.chance(0.5) ? 0 : node });
    case "restore": {
      const as = random.pick(["files", "copies", "image"] as const);
      return lasting({ kind: "backUp", node }, { kind: "restore", node, as });
    }
    case "otherDirectory":
      return lasting({ kind: "otherDirectory", node }, { kind: "otherDirectory", node });
    case "moveCluster":
      return once({ kind: "moveCluster", isClean: random.chance(0.5) });
    case "wrongDirectory": {
      const wrong = { kind: "wrongDirectory", node } as const;
      return lasting({ ...wrong, of: pickOtherNode(node, nodes, random) }, { ...wrong, of: 0 });
    }
    case "impostor":
      return lasting({ kind: name, node, isPresent: true }, { kind: name, node, isPresent: false });
    case "flagLeft": {
      const left = {
        kind: "flagLeft",
        node,
        flag: random.pick(["rejoin", "newCluster"] as const),
      } as const;
      return lasting({ ...left, isLeft: true }, { ...left, isLeft: false });
    }
    case "newState":
      return once({ kind: "newState", node, role: random.pick(["follower", "candidate", "leader"]) });
  }
}

/** One of: a single isolated node, two halves, all nodes isolated, or two halves joined by a bridge node. */
function randomPartition(nodes: readonly NodeId[], random: Random): Fault {
  const [first, ...rest] = random.shuffled(nodes);
  if (first === undefined) return { kind: "heal" };
  const half = Math.ceil(rest.length / 2);
  const groups = random.pick([
    [[first], rest],
    [[first, ...rest.slice(0, half)], rest.slice(half)],
    nodes.map((node) => [node]),
    [[first, ...rest.slice(0, half)], [first, ...rest.slice(half)]],
  ]);
  return { kind: "partition", groups };
}

function pickOtherNode(node: NodeId, nodes: readonly NodeId[], random: Random): NodeId {
  const others = nodes.filter((other) => other !== node);
  return others.length === 0 ? node : random.pick(others);
}

const RESTORE_MODES = {
  files: "in place",
  copies: "as new files",
  image: "as a disk image",
} as const;

/** Describes a fault for the trace. */
export function formatFault(fault: Fault): string {
  const end = (id: NodeId) => id === 0 ? "the clients" : `node ${id}`;
  switch (fault.kind) {
    case "partition":
      return `the network splits into ${fault.groups.map((group) => `{${group.join(", ")}}`).join(" and ")}`;
    case "cut":
      return `traffic from ${end(fault.from)} to ${end(fault.to)} is blocked`;
    case "heal":
      return "all links are restored";
    case "clog":
      return `the link from ${end(fault.from)} to ${end(fault.to)} is clogged for ${
        Math.round(fault.forMs)
      } ms`;
    case "kill":
      return `node ${fault.node} is killed`;
    case "stop":
      return `node ${fault.node} receives SIGTERM`;
    case "inquiry":
      return `the operator queries the status of node ${fault.node}`;
    case "powerCut":
      return `node ${fault.node} loses power`;
    case "cutInOperation":
      return `node ${fault.node} will lose power in the middle of disk operation ${fault.operations} from now`;
    case "pause":
      return `node ${fault.node} pauses for ${Math.round(fault.forMs)} ms`;
    case "clockStep":
      return `node ${fault.node} sees its clock jump by ${Math.round(fault.byMs)} ms`;
    case "clockDrift":
      return `node ${fault.node} has a clock that runs at ${fault.rate.toFixed(2)} times the true speed`;
    case "diskStall":
      return fault.upToMs === 0
        ? `the disk of node ${fault.node} is fast again`
        : `fsyncs on node ${fault.node} take up to ${fault.upToMs} ms`;
    case "slowApply":
      return fault.msPerCommand === 0
        ? `node ${fault.node} applies commands quickly again`
        : `node ${fault.node} takes ${fault.msPerCommand} ms to apply a command`;
    case "diskError":
      return `the next ${fault.operation} of node ${fault.node} fails`;
    case "syncErrors":
      return `${fault.ratio * 100}% of the fsyncs of node ${fault.node} fail`;
    case "diskFull":
      return `the disk of node ${fault.node} ${fault.isFull ? "is full" : "has free space again"}`;
    case "wrongOwner":
      return `the directory of node ${fault.node} gets ${
        fault.isWrong ? "the wrong owner" : "its owner back"
      }`;
    case "bitFlip":
      return `a bit flips on the disk of node ${fault.node}`;
    case "fileLoss":
      return `node ${fault.node} is stopped and loses ${LOST_FILES[fault.files]}`;
    case "wipe":
      return `node ${fault.node} has its disk wiped`;
    case "backUp":
      return `the directory of node ${fault.node} is backed up while it runs`;
    case "restore":
      return `node ${fault.node} is stopped and its backup is restored ${RESTORE_MODES[fault.as]}`;
    case "otherDirectory":
      return `node ${fault.node} is restarted with its other directory`;
    case "moveCluster":
      return `all nodes ${
        fault.isClean ? "stop" : "lose power"
      } and restart from copies of their directories`;
    case "wrongDirectory":
      return fault.of === 0
        ? `node ${fault.node} has its own directory again`
        : `node ${fault.node} is restarted with a copy of the directory of node ${fault.of}`;
    case "impostor":
      return fault.isPresent
        ? `node ${fault.node} is replaced by a node of another cluster`
        : `the foreign node that replaced node ${fault.node} stops`;
    case "flagLeft": {
      const option = fault.flag === "rejoin" ? "--rejoin" : "--new-cluster";
      return `${option} is ${fault.isLeft ? "added to" : "removed from"} the unit file of node ${fault.node}`;
    }
    case "addMember":
      return `the operator registers node ${fault.node}`;
    case "removeMember":
      return `the operator deregisters node ${fault.node}`;
    case "moveMember":
      return `node ${fault.node} moves to a new address`;
    case "transfer":
      return `the operator transfers leadership to ${
        fault.node === 0 ? "another node" : `node ${fault.node}`
      }`;
    case "newState":
      return `the operator runs "new-state ${fault.role}" on the console of node ${fault.node}`;
  }
}
