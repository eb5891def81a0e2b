/**
 * What can be done to a simulated cluster, as data: a plan is a list of these, so it can be drawn from a seed,
 * printed, and shrunk to the few that matter.
 *
 * @module
 */
import type { NodeId, WishedRole } from "../../raft/mod.ts";
import { Random } from "../../platform/virtual/mod.ts";
import type { FaultRates, Settings } from "../settings.ts";

const LOST_FILES = {
  firstSegment: "the first segment of its log",
  middleSegment: "a segment in the middle of its log",
  lastSegment: "the last segment of its log",
  allSegments: "all segments of its log",
  snapshot: "its snapshot",
} as const;

export type LostFiles = keyof typeof LOST_FILES;

/** One thing done to the cluster. */
export type Fault =
  /** Nodes of different groups cannot reach each other; a node in two groups bridges them. */
  | { readonly kind: "partition"; readonly groups: readonly (readonly NodeId[])[] }
  /** Nothing passes from one node to another; the other way is open. 0 stands for the clients. */
  | { readonly kind: "cut"; readonly from: NodeId; readonly to: NodeId }
  /** All links are mended. */
  | { readonly kind: "heal" }
  | { readonly kind: "clog"; readonly from: NodeId; readonly to: NodeId; readonly forMs: number }
  | { readonly kind: "kill"; readonly node: NodeId }
  /** It is told to end, as by SIGTERM: it lets another lead, answers what waits, and seals its log. */
  | { readonly kind: "stop"; readonly node: NodeId }
  | { readonly kind: "powerCut"; readonly node: NodeId }
  | { readonly kind: "cutInOperation"; readonly node: NodeId; readonly operations: number }
  | { readonly kind: "pause"; readonly node: NodeId; readonly forMs: number }
  | { readonly kind: "clockStep"; readonly node: NodeId; readonly byMs: number }
  | { readonly kind: "clockDrift"; readonly node: NodeId; readonly rate: number }
  /** Applying takes this long from now on; 0 ends it. */
  | { readonly kind: "slowApply"; readonly node: NodeId; readonly msPerCommand: number }
  /** Syncs take up to `upToMs` from now on; 0 ends it. */
  | { readonly kind: "diskStall"; readonly node: NodeId; readonly upToMs: number }
  /** The next sync, append or rename fails. */
  | { readonly kind: "diskError"; readonly node: NodeId; readonly operation: "sync" | "append" }
  /** No more bytes fit; ended by `isFull: false`. */
  | { readonly kind: "diskFull"; readonly node: NodeId; readonly isFull: boolean }
  /** A durable bit of its log flips. */
  | { readonly kind: "bitFlip"; readonly node: NodeId }
  /** It is stopped, and somebody removes files from its directory. */
  | { readonly kind: "fileLoss"; readonly node: NodeId; readonly files: LostFiles }
  | { readonly kind: "wipe"; readonly node: NodeId }
  /** Its data directory is copied while it runs. */
  | { readonly kind: "backUp"; readonly node: NodeId }
  /** The copy is put back: over the files that are there, in their place, or as an image of the disk, which shows nothing. */
  | { readonly kind: "putBack"; readonly node: NodeId; readonly as: "files" | "copies" | "image" }
  /** It starts with its other directory: an empty one at first, then the old one, and so on. */
  | { readonly kind: "otherDirectory"; readonly node: NodeId }
  /** All nodes stop, and go on with copies of their directories. */
  | { readonly kind: "moveCluster"; readonly isClean: boolean }
  /** It is started with a copy of another node's directory; 0 is its own again. */
  | { readonly kind: "wrongDirectory"; readonly node: NodeId; readonly of: NodeId }
  /** A node of another cluster starts in its place, until that one has gone. */
  | { readonly kind: "impostor"; readonly node: NodeId; readonly isThere: boolean }
  /** An option that was meant for one start stays in the unit file, or is taken out. */
  | {
    readonly kind: "flagLeft";
    readonly node: NodeId;
    readonly flag: "isRejoining" | "isNewCluster";
    readonly isLeft: boolean;
  }
  /** An operator's wishes. */
  | { readonly kind: "addMember"; readonly node: NodeId }
  | { readonly kind: "removeMember"; readonly node: NodeId }
  | { readonly kind: "moveMember"; readonly node: NodeId }
  /** To this node; 0 is whichever the leader picks. */
  | { readonly kind: "transfer"; readonly node: NodeId }
  /** Somebody asks a node all that `status`, `members`, `explain` and its page ask. */
  | { readonly kind: "inquiry"; readonly node: NodeId }
  /** A person at the console of a node wants it in this role. */
  | { readonly kind: "newState"; readonly node: NodeId; readonly role: WishedRole };

/** A fault with its time. */
export interface Action {
  readonly atMs: number;
  readonly fault: Fault;
}

/** The plan of faults that follows from a seed and its settings, in order of time. */
export function planOf(seed: number, settings: Settings): Action[] {
  const random = new Random(seed, "plan");
  const nodes = Array.from({ length: settings.nodes + settings.spares }, (_, i) => i + 1);
  const actions: Action[] = [];
  for (const [name, perMinute] of Object.entries(settings.faults) as [keyof FaultRates, number][]) {
    if (perMinute <= 0) continue;
    const meanGapMs = 60_000 / perMinute;
    const gapMs = () => -Math.log(1 - random.next()) * meanGapMs;
    for (let atMs = gapMs(); atMs < settings.safetyMs; atMs += gapMs()) {
      for (const action of drawn(name, atMs, nodes, random)) actions.push(action);
    }
  }
  // Drawn separately, so that all else stays as it is for the seed.
  const losses = new Random(seed, "file losses");
  return actions.sort((a, b) => a.atMs - b.atMs).map(({ atMs, fault }) => {
    if (fault.kind !== "bitFlip" || !losses.chance(settings.fileLossShare)) return { atMs, fault };
    const files = losses.pick(Object.keys(LOST_FILES) as LostFiles[]);
    return { atMs, fault: { kind: "fileLoss", node: fault.node, files } };
  });
}

/** One occurrence of a kind of fault, with its end if it has one. */
function drawn(name: keyof FaultRates, atMs: number, nodes: readonly NodeId[], random: Random): Action[] {
  const node = random.pick(nodes);
  const untilMs = atMs + random.between(100, 5_000);
  const lasting = (fault: Fault, end: Fault): Action[] => [{ atMs, fault }, { atMs: untilMs, fault: end }];
  const once = (fault: Fault): Action[] => [{ atMs, fault }];
  switch (name) {
    case "partition":
      return lasting(drawnPartition(nodes, random), { kind: "heal" });
    case "oneWay":
      return lasting({ kind: "cut", from: node, to: anotherThan(node, nodes, random) }, { kind: "heal" });
    case "clog": {
      const to = anotherThan(node, nodes, random);
      return once({ kind: "clog", from: node, to, forMs: random.between(10, 5_000) });
    }
    case "kill":
    case "stop":
    case "inquiry":
      return once({ kind: name, node });
    case "powerCut":
      // Now and then the whole house goes dark.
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
      return lasting({ kind: "clockDrift", node, rate: random.pick([0.5, 0.8, 1.25, 2]) }, {
        kind: "clockDrift",
        node,
        rate: 1,
      });
    case "diskStall":
      return lasting({ kind: "diskStall", node, upToMs: random.pick([20, 200, 2_000]) }, {
        kind: "diskStall",
        node,
        upToMs: 0,
      });
    case "slowApply": {
      const slow = { kind: "slowApply", node } as const;
      return lasting({ ...slow, msPerCommand: random.pick([5, 50, 200]) }, { ...slow, msPerCommand: 0 });
    }
    case "diskError":
      return once({ kind: "diskError", node, operation: random.pick(["sync", "append"]) });
    case "diskFull":
      return lasting({ kind: "diskFull", node, isFull: true }, { kind: "diskFull", node, isFull: false });
    case "bitFlip":
      return once({ kind: "bitFlip", node });
    case "wipe":
      return once({ kind: "wipe", node });
    case "addMember":
    case "removeMember":
    case "moveMember":
      return once({ kind: name, node });
    case "transfer":
      return once({ kind: "transfer", node: random.chance(0.5) ? 0 : node });
    case "putBack": {
      const as = random.pick(["files", "copies", "image"] as const);
      return lasting({ kind: "backUp", node }, { kind: "putBack", node, as });
    }
    case "otherDirectory":
      return lasting({ kind: "otherDirectory", node }, { kind: "otherDirectory", node });
    case "moveCluster":
      return once({ kind: "moveCluster", isClean: random.chance(0.5) });
    case "wrongDirectory": {
      const wrong = { kind: "wrongDirectory", node } as const;
      return lasting({ ...wrong, of: anotherThan(node, nodes, random) }, { ...wrong, of: 0 });
    }
    case "impostor":
      return lasting({ kind: "impostor", node, isThere: true }, { kind: "impostor", node, isThere: false });
    case "flagLeft": {
      const left = {
        kind: "flagLeft",
        node,
        flag: random.pick(["isRejoining", "isNewCluster"] as const),
      } as const;
      return lasting({ ...left, isLeft: true }, { ...left, isLeft: false });
    }
    case "newState":
      return once({ kind: "newState", node, role: random.pick(["follower", "candidate", "leader"]) });
  }
}

/** Into two halves, one node alone, each alone, or two halves with a bridge between them. */
function drawnPartition(nodes: readonly NodeId[], random: Random): Fault {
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

function anotherThan(node: NodeId, nodes: readonly NodeId[], random: Random): NodeId {
  const others = nodes.filter((other) => other !== node);
  return others.length === 0 ? node : random.pick(others);
}

const PUT_BACK = {
  files: "over the files that are there",
  copies: "in its place",
  image: "as an image of the whole disk",
} as const;

/** What a fault does, to be read after "at 12.3 s: ". */
export function sentenceOfFault(fault: Fault): string {
  const end = (id: NodeId) => id === 0 ? "the clients" : `node ${id}`;
  switch (fault.kind) {
    case "partition":
      return `the network splits into ${fault.groups.map((group) => `{${group.join(", ")}}`).join(" and ")}`;
    case "cut":
      return `nothing passes from ${end(fault.from)} to ${end(fault.to)} any more`;
    case "heal":
      return "all links are mended";
    case "clog":
      return `the link from ${end(fault.from)} to ${end(fault.to)} is clogged for ${
        Math.round(fault.forMs)
      } ms`;
    case "kill":
      return `node ${fault.node} is killed`;
    case "stop":
      return `node ${fault.node} is told to stop`;
    case "inquiry":
      return `somebody asks node ${fault.node} how it is`;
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
        : `syncs of node ${fault.node} take up to ${fault.upToMs} ms`;
    case "slowApply":
      return fault.msPerCommand === 0
        ? `node ${fault.node} applies commands quickly again`
        : `node ${fault.node} takes ${fault.msPerCommand} ms to apply a command`;
    case "diskError":
      return `the next ${fault.operation} of node ${fault.node} fails`;
    case "diskFull":
      return `the disk of node ${fault.node} ${fault.isFull ? "is full" : "has room again"}`;
    case "bitFlip":
      return `a bit flips on the disk of node ${fault.node}`;
    case "fileLoss":
      return `node ${fault.node} is stopped, and loses ${LOST_FILES[fault.files]}`;
    case "wipe":
      return `node ${fault.node} loses its disk, and gets an empty one`;
    case "backUp":
      return `the directory of node ${fault.node} is copied while it runs`;
    case "putBack":
      return `node ${fault.node} is stopped, and the copy of its directory put back ${PUT_BACK[fault.as]}`;
    case "otherDirectory":
      return `node ${fault.node} is stopped, and starts with its other directory`;
    case "moveCluster":
      return `all nodes ${
        fault.isClean ? "are stopped" : "lose power"
      }, and go on with copies of their directories`;
    case "wrongDirectory":
      return fault.of === 0
        ? `node ${fault.node} has its own directory again`
        : `node ${fault.node} is stopped, and started with a copy of the directory of node ${fault.of}`;
    case "impostor":
      return fault.isThere
        ? `node ${fault.node} is stopped, and a node of another cluster starts in its place`
        : `the node of another cluster in the place of node ${fault.node} has gone`;
    case "flagLeft": {
      const option = fault.flag === "isRejoining" ? "--rejoin" : "--new-cluster";
      return `${option} is ${fault.isLeft ? "put into" : "taken out of"} the unit file of node ${fault.node}`;
    }
    case "addMember":
      return `the operator registers node ${fault.node}`;
    case "removeMember":
      return `the operator deregisters node ${fault.node}`;
    case "moveMember":
      return `node ${fault.node} gets another address`;
    case "transfer":
      return `the operator wants ${fault.node === 0 ? "another node" : `node ${fault.node}`} to lead`;
    case "newState":
      return `somebody at the console of node ${fault.node} wants it to be ${fault.role}`;
  }
}
