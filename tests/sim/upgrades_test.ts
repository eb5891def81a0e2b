/**
 * Simulated rolling upgrades: nodes support different feature levels while clients write.
 *
 * @module
 */
import { assert, assertEquals, assertThrows } from "@std/assert";
import type { ClientRequest, ClientResponse } from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { checkOperations } from "../../sim/run.ts";
import { generateSettings } from "../../sim/settings.ts";
import { Violation } from "../../sim/checkers/violation.ts";
import { World } from "../../sim/world.ts";
import { bytes } from "../support/kv/commands.ts";
import { addAppendCommand, appendCommand, APPENDED_KEY } from "../support/kv/later_command.ts";
import { slowTest } from "../support/slow.ts";

const NODES = [1, 2, 3];
const OLD: readonly string[] = [];
const NEW = ["9.0.0"];

/** How a node is shut down before its version changes. */
type Shutdown = "kill" | "stop";

function createStore(levels: readonly string[]): Store {
  const store = Object.assign(new Store(), { levels });
  if (levels === NEW) addAppendCommand(store.machine, NEW.length);
  return store;
}

/** A cluster under load on a lossy network, whose nodes can be restarted with a different version. */
class UpgradeCluster {
  readonly world: World;
  readonly #levels = new Map<NodeId, readonly string[]>();
  readonly #shutdown: Shutdown;
  readonly #maxAttempts: number;
  #sequence = 0;

  constructor(seed: number, shutdown: Shutdown) {
    this.#shutdown = shutdown;
    const hooks = (node: NodeId) => ({ createStore: () => createStore(this.#levels.get(node) ?? OLD) });
    const settings = generateSettings(seed, { nodes: 3, spares: 0, clients: 3, faults: {} });
    // Seed 2 loses a fifth of all messages, so it takes many attempts for a given node to stay leader.
    this.#maxAttempts = settings.network.loss > 0.2 ? 1_000 : 100;
    this.world = new World({ seed, settings, mutant: { name: "", summary: "", origin: "", hooks } });
    this.world.setRestarts(false);
    for (let client = 0; client < settings.clients; client++) this.world.addClient().start();
    this.world.advance(5_000);
  }

  startWith(node: NodeId, levels: readonly string[]): void {
    const host = this.world.host(node);
    host[this.#shutdown]();
    assert(this.world.advanceUntil(() => !host.isUp, 10_000), "the node did not stop");
    this.#levels.set(node, levels);
    host.start();
    this.world.advance(3_000);
  }

  /**
   * Transfers leadership to `node` and submits the new version's command. Returns "done" or the rejection
   * reason.
   */
  appendUnder(node: NodeId, text: string): string {
    const session = { clientId: new Uint8Array(16).fill(9), sequence: ++this.#sequence, acknowledgedUpTo: 0 };
    for (let attempt = 0; attempt < this.#maxAttempts; attempt++) {
      const leader = this.world.leader();
      if (leader !== 0 && leader !== node) this.#request(leader, { type: "TransferRequest", to: node });
      const response = this.#request(node, {
        type: "SubmitRequest",
        ...session,
        command: appendCommand(text),
      });
      if (response?.type === "SubmitResponse") return "done";
      if (response?.type === "ErrorResponse" && response.reason !== "") return response.reason;
      this.world.advance(100);
    }
    return "no response";
  }

  /** The appended value on each node. */
  get appended(): string[] {
    return NODES.map((node) =>
      new TextDecoder().decode(this.world.host(node).replica?.store.get(bytes(APPENDED_KEY)))
    );
  }

  #request(node: NodeId, request: ClientRequest): ClientResponse | undefined {
    const responses: (ClientResponse | "refused")[] = [];
    this.world.send(0, node, request, (response) => responses.push(response));
    this.world.advanceUntil(() => responses.length > 0, 1_000);
    return responses.find((response) => response !== "refused");
  }

  /** The number of nodes whose committed configuration has the new feature level. */
  get raisedOn(): number {
    const configurations = NODES.map((node) => this.world.host(node).view()?.committedConfiguration);
    return configurations.filter((configuration) => configuration?.levels?.length === 1).length;
  }
}

for (
  const [seed, shutdown] of [1, 2, 3, 4, 5, 6].flatMap((seed) => [[seed, "kill"], [seed, "stop"]] as const)
) {
  slowTest(
    `a rolling upgrade can be rolled back until the last node is upgraded: seed ${seed}, ${shutdown}`,
    () => {
      const cluster = new UpgradeCluster(seed, shutdown);
      for (const [node, levels] of [[1, NEW], [2, NEW], [1, OLD], [3, NEW], [2, OLD], [1, NEW]] as const) {
        cluster.startWith(node, levels);
        assertEquals(cluster.raisedOn, 0);
      }
      assertEquals(cluster.appendUnder(2, "under an old leader"), "unknownCommand");
      assertEquals(cluster.appendUnder(1, "under a new leader"), "levelTooLow");
      const { world } = cluster;
      // The network duplicates requests. A late copy of a rejected one would succeed after the upgrade.
      world.advance(world.settings.network.replayUpToMs + world.settings.network.straggleUpToMs);
      cluster.startWith(2, NEW);
      assert(world.advanceUntil(() => cluster.raisedOn === 3, 30_000), "the level is not raised");
      assertEquals(cluster.appendUnder(2, "a"), "done");
      cluster.startWith(1, NEW); // replays its log
      assertEquals(cluster.appendUnder(1, "b"), "done");
      world.advanceUntil(() => cluster.appended.every((text) => text === "ab"), 30_000);
      assertEquals(cluster.appended, ["ab", "ab", "ab"]);
      const written = world.checker.committedUpTo;
      assert(
        world.advanceUntil(() => world.checker.committedUpTo > written + 10, 30_000),
        "writes have stalled",
      );
      checkOperations(world);
      // A downgrade now stops the node with the required version instead of reporting divergence.
      assertThrows(() => cluster.startWith(3, OLD), Violation, "9.0.0");
    },
  );
}
