/**
 * Scenario steps for membership changes and leadership transfers.
 *
 * @module
 */
import type { ClientResponse } from "../../packraft/mod.ts";
import type { Configuration, MemberChange, NodeId, RequestedRole } from "../../src/raft/mod.ts";
import { addressAt } from "../bootstrap.ts";
import { votersIn } from "../checkers/committed_members.ts";
import type { OperationOutcome } from "../faults/operator.ts";
import { Violation } from "../checkers/violation.ts";
import type { World } from "../world.ts";

const TIMEOUT_MS = 20_000;

/** A membership change sent to one node, without retries. */
export interface SentChange {
  response: ClientResponse | "refused" | undefined;
}

export class MemberSteps {
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** Registers a node, with retries, and starts it. */
  add(node: NodeId, timeoutMs?: number): void {
    const host = this.#world.host(node);
    const response = this.#runOperation(`node ${node} is registered`, (onDone) => {
      const change = { kind: "register", id: node, address: addressAt(host.port) } as const;
      this.#world.operator.change(change, onDone, timeoutMs);
    });
    this.join(node, response);
  }

  /** Starts a node with the response to its registration. */
  join(node: NodeId, response: ClientResponse): void {
    if (response.type !== "MembersResponse") {
      throw new Violation("expectation", `node ${node} was not registered`);
    }
    this.#world.diskIntegrity.markIntact(node);
    this.#world.host(node).join(response);
  }

  remove(node: NodeId): void {
    const response = this.#runOperation(`node ${node} is deregistered`, (onDone) => {
      this.#world.operator.change({ kind: "deregister", id: node }, onDone);
    });
    if (response.type !== "MembersResponse") {
      throw new Violation("expectation", `node ${node} was not removed`);
    }
    this.#world.trace.log(this.#world.queue.nowMs, () => `node ${node} is removed from the cluster`, "fault");
  }

  /** Starts a removed node with its old directory. */
  startRemoved(node: NodeId): void {
    this.#world.host(node).join(undefined);
  }

  /** Starts a node as if its configuration file listed these members. */
  startWith(node: NodeId, members: Configuration): void {
    this.#world.host(node).join(members);
  }

  /** Restarts a node at a new address and updates the membership. */
  move(node: NodeId): void {
    const host = this.#world.host(node);
    host.moveTo(host.port + 1);
    host.start();
    this.#runOperation(`node ${node} is known at its new address`, (onDone) => {
      this.#world.operator.change({ kind: "move", id: node, address: addressAt(host.port) }, onDone);
    });
  }

  /** Starts a graceful shutdown, like SIGTERM, without advancing time. */
  stop(node: NodeId): void {
    this.#world.apply({ kind: "stop", node });
  }

  /** Requests a leadership transfer and waits for the response. */
  transfer(to: NodeId): ClientResponse {
    return this.#runOperation(
      "the leadership transfer succeeds or fails",
      (onDone) => this.#world.operator.transfer(to, onDone),
    );
  }

  /** Runs the console command `new-state` without advancing time. */
  requestRole(node: NodeId, role: RequestedRole): void {
    this.#world.apply({ kind: "newState", node, role });
  }

  /** Sends a change to one node, without retrying or advancing time. */
  startChange(change: MemberChange, { at }: { readonly at: NodeId }): SentChange {
    const address = change.kind === "deregister" ? { host: "", peerPort: 0, clientPort: 0 } : change.address;
    const sent: SentChange = { response: undefined };
    this.#world.send(
      0,
      at,
      { type: "ChangeMembersRequest", change: change.kind, id: change.id, ...address },
      (response) => sent.response = response,
    );
    return sent;
  }

  /** The voters in a node's latest configuration, committed or not. */
  votersOf(node: NodeId): NodeId[] {
    if (node === 0) return []; // no leader
    const configuration = this.#world.host(node).view()?.configuration;
    return configuration === undefined ? [] : votersIn(configuration);
  }

  /** Whether a node has exited because it is no longer a member. */
  isRemoved(node: NodeId): boolean {
    return this.#world.host(node).status === "nonMember";
  }

  /** Advances time until a node's configuration has exactly these voters. */
  untilVoters(node: NodeId, voters: readonly NodeId[]): void {
    const wanted = voters.join();
    if (this.#world.advanceUntil(() => this.votersOf(node).join() === wanted, TIMEOUT_MS)) return;
    throw new Violation(
      "expectation",
      `node ${node} has voters ${this.votersOf(node).join(", ")}; expected ${voters.join(", ")}`,
    );
  }

  #runOperation(
    description: string,
    start: (onDone: (outcome: OperationOutcome) => void) => void,
  ): ClientResponse {
    let outcome: OperationOutcome | undefined;
    start((response) => outcome = response);
    this.#world.advanceUntil(() => outcome !== undefined, TIMEOUT_MS);
    const response = outcome as OperationOutcome | undefined;
    if (response !== undefined && response !== "unknown") return response;
    throw new Violation("expectation", `timed out waiting for: ${description}`);
  }
}
