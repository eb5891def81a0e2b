/**
 * The simulated operator's `drafty bootstrap` and `drafty resume`. Unlike the nodes, the operator knows what
 * the cluster has committed, and consents only to a step that loses none of it.
 *
 * Each node gets its own request, which the network may lose, delay or duplicate. So consent is often only
 * partly delivered, or arrives after a restart.
 *
 * @module
 */
import { isNewer, type LogPosition } from "../../src/raft/mod.ts";
import type { Checker } from "../checkers/checker.ts";
import type { Host } from "../host.ts";
import type { Random } from "../platform/mod.ts";
import type { OperatorWorld } from "./operator.ts";

/** The longest time between two looks at the waiting nodes. */
const MAX_DELAY_MS = 500;

interface ConsentsWorld extends OperatorWorld {
  readonly checker: Checker;
  readonly hosts: readonly Host[];
  countFault(kind: string): void;
}

export class Consents {
  /** While set, no question is answered. */
  isAway = false;
  readonly #world: ConsentsWorld;
  readonly #random: Random;
  #isLookDue = false;

  constructor(world: ConsentsWorld, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  /** Keeps looking at the nodes until every one that has asked a question has rejoined or stopped. */
  onQuestion(): void {
    if (this.#isLookDue) return;
    this.#isLookDue = true;
    this.#world.queue.after(this.#random.between(1, MAX_DELAY_MS), () => {
      this.#isLookDue = false;
      for (const host of this.#world.hosts) this.#look(host);
    });
  }

  #look(host: Host): void {
    const { roleState, question } = host.view() ?? {};
    if (roleState?.name === "rejoining" && roleState.question !== undefined) this.onQuestion();
    if (question === undefined || this.isAway || !this.#losesNothing(question.logEnd)) return;
    this.#world.countFault(`${question.action}Consent`);
    this.#world.send(0, host.id, { type: "ConsentRequest", questionId: question.id }, () => {}, () => true);
  }

  #losesNothing(logEnd: LogPosition): boolean {
    const { checker } = this.#world;
    const index = checker.committedUpTo;
    return !isNewer({ index, term: checker.appliedAt(index)?.term ?? 0 }, logEnd);
  }
}
