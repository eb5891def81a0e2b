/**
 * Rolling upgrades in the simulated world: nodes that know another feature level than the others, while clients write.
 *
 * @module
 */
import { assert, assertEquals, assertThrows } from "@std/assert";
import type { ClientRequest, ClientResponse } from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { judgeHistory } from "../../src/sim/run.ts";
import { settingsOf } from "../../src/sim/settings.ts";
import { Violation } from "../../src/sim/checkers/violation.ts";
import { World } from "../../src/sim/world.ts";
import { bytes } from "../kv/commands.ts";
import { APPENDED_KEY, appending, teachAppending } from "../kv/later_command.ts";

const NODES = [1, 2, 3];
const OLD: readonly string[] = [];
const NEW = ["9.0.0"];

/** How a node ends before it gets another version. */
type End = "kill" | "stop";

function storeOf(levels: readonly string[]): Store {
  const store = Object.assign(new Store(), { levels });
  if (levels === NEW) teachAppending(store.machine, NEW.length);
  return store;
}

/** A cluster under load, on a network that loses messages, whose nodes can be started with another version. */
class Upgrading {
  readonly world: World;
  readonly #levels = new Map<NodeId, readonly string[]>();
  readonly #end: End;
  readonly #maxAttempts: number;
  #sequence = 0;

  constructor(seed: number, end: End) {
    this.#end = end;
    const hooks = (node: NodeId) => ({ makeStore: () => storeOf(this.#levels.get(node) ?? OLD) });
    const settings = settingsOf(seed, { nodes: 3, spares: 0, clients: 3, faults: {} });
    // Seed 2 loses a fifth of all messages. Few leaders last there, and it takes luck that a certain one does.
    this.#maxAttempts = settings.network.loss > 0.2 ? 1_000 : 100;
    this.world = new World({ seed, settings, mutant: { name: "", summary: "", origin: "", hooks } });
    this.world.setRestarts(false);
    for (let client = 0; client < settings.clients; client++) this.world.addClient().start();
    this.world.advance(5_000);
  }

  startWith(node: NodeId, levels: readonly string[]): void {
    const machine = this.world.machine(node);
    machine[this.#end]();
    assert(this.world.advanceUntil(() => !machine.isUp, 10_000), "the node does not end");
    this.#levels.set(node, levels);
    machine.start();
    this.world.advance(3_000);
  }

  /** Lets `node` lead, and sends it the new version's command. Returns "done", or the reason of the refusal. */
  appendUnder(node: NodeId, text: string): string {
    const session = { clientId: new Uint8Array(16).fill(9), sequence: ++this.#sequence, answeredUpTo: 0 };
    for (let attempt = 0; attempt < this.#maxAttempts; attempt++) {
      const leader = this.world.leader();
      if (leader !== 0 && leader !== node) this.#ask(leader, { type: "TransferRequest", to: node });
      const answer = this.#ask(node, { type: "SubmitRequest", ...session, command: appending(text) });
      if (answer?.type === "SubmitResponse") return "done";
      if (answer?.type === "ErrorResponse" && answer.reason !== "") return answer.reason;
      this.world.advance(100);
    }
    return "no answer";
  }

  /** What that command has made on each node. */
  get appended(): string[] {
    return NODES.map((node) =>
      new TextDecoder().decode(this.world.machine(node).replica?.store.get(bytes(APPENDED_KEY)))
    );
  }

  #ask(node: NodeId, request: ClientRequest): ClientResponse | undefined {
    const answers: (ClientResponse | "refused")[] = [];
    this.world.ask(0, node, request, (answer) => answers.push(answer));
    this.world.advanceUntil(() => answers.length > 0, 1_000);
    return answers.find((answer) => answer !== "refused");
  }

  /** How many nodes have it from their logs that the level was raised. */
  get raisedOn(): number {
    const configurations = NODES.map((node) => this.world.machine(node).view()?.committedConfiguration);
    return configurations.filter((configuration) => configuration?.levels?.length === 1).length;
  }
}

for (const [seed, end] of [1, 2, 3, 4, 5, 6].flatMap((seed) => [[seed, "kill"], [seed, "stop"]] as const)) {
  Deno.test(`nodes are upgraded one by one, and back until the last of them is: seed ${seed}, ${end}`, () => {
    const upgrading = new Upgrading(seed, end);
    for (const [node, levels] of [[1, NEW], [2, NEW], [1, OLD], [3, NEW], [2, OLD], [1, NEW]] as const) {
      upgrading.startWith(node, levels);
      assertEquals(upgrading.raisedOn, 0);
    }
    assertEquals(upgrading.appendUnder(2, "under an old leader"), "unknownCommand");
    assertEquals(upgrading.appendUnder(1, "under a new leader"), "levelTooLow");
    upgrading.startWith(2, NEW);
    const { world } = upgrading;
    assert(world.advanceUntil(() => upgrading.raisedOn === 3, 30_000), "the level is not raised");
    assertEquals(upgrading.appendUnder(2, "a"), "done");
    upgrading.startWith(1, NEW); // it repeats its log
    assertEquals(upgrading.appendUnder(1, "b"), "done");
    world.advanceUntil(() => upgrading.appended.every((text) => text === "ab"), 30_000);
    assertEquals(upgrading.appended, ["ab", "ab", "ab"]);
    const written = world.checker.committedUpTo;
    assert(
      world.advanceUntil(() => world.checker.committedUpTo > written + 10, 30_000),
      "nobody writes any more",
    );
    judgeHistory(world);
    // There is no way back now: the node ends, and nothing is said to differ.
    assertThrows(() => upgrading.startWith(3, OLD), Violation, "9.0.0");
  });
}
