/**
 * A simulated operator who changes membership and transfers leadership, one request at a time, retrying until
 * there is a final response or the deadline passes.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, ClientResponseOf } from "../../packraft/mod.ts";
import type { MemberChange, NodeId } from "../../src/raft/mod.ts";
import type { EventQueue, Random } from "../platform/mod.ts";

const ATTEMPT_TIMEOUT_MS = 1_000;
const RETRY_DELAY_MS = 50;
const DEADLINE_MS = 5_000;

/** The response, or "unknown" on timeout. */
export type OperationOutcome = ClientResponse | "unknown";

export interface OperatorWorld {
  readonly queue: EventQueue;
  readonly nodes: readonly NodeId[];
  send(
    client: number,
    node: NodeId,
    request: ClientRequest,
    onResponse: (response: ClientResponse | "refused") => void,
    isOpen: () => boolean,
  ): void;
}

interface Operation {
  readonly request: ClientRequest;
  readonly deadlineMs: number;
  readonly onDone: (outcome: OperationOutcome) => void;
  attempt: number;
  isDone: boolean;
}

export class Operator {
  readonly #world: OperatorWorld;
  readonly #random: Random;
  #inFlight = 0;
  #lastOperation: Operation | undefined;

  constructor(world: OperatorWorld, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  get isBusy(): boolean {
    return this.#inFlight > 0;
  }

  /** Requests a membership change. A timeout of `Infinity` retries indefinitely. */
  change(change: MemberChange, onDone: (outcome: OperationOutcome) => void, timeoutMs = DEADLINE_MS): void {
    const { host, peerPort, clientPort } = change.kind === "deregister"
      ? { host: "", peerPort: 0, clientPort: 0 }
      : change.address;
    const request = {
      type: "ChangeMembersRequest",
      change: change.kind,
      id: change.id,
      host,
      peerPort,
      clientPort,
    } as const;
    this.#start(request, onDone, timeoutMs);
  }

  transfer(to: NodeId, onDone: (outcome: OperationOutcome) => void = () => {}): void {
    this.#start({ type: "TransferRequest", to }, onDone, DEADLINE_MS);
  }

  /** Fetches the membership, as `--join` does before a node starts. */
  members(onDone: (response: ClientResponseOf<"MembersResponse"> | undefined) => void): void {
    this.#start({ type: "MembersRequest" }, (outcome) => {
      onDone(outcome !== "unknown" && outcome.type === "MembersResponse" ? outcome : undefined);
    }, DEADLINE_MS);
  }

  /** Abandons the latest request. */
  giveUp(): void {
    if (this.#lastOperation !== undefined) this.#finish(this.#lastOperation, "unknown");
  }

  #start(request: ClientRequest, onDone: (outcome: OperationOutcome) => void, timeoutMs: number): void {
    this.#inFlight++;
    const operation = {
      request,
      onDone,
      deadlineMs: this.#world.queue.nowMs + timeoutMs,
      attempt: 0,
      isDone: false,
    };
    this.#lastOperation = operation;
    this.#attempt(operation, this.#random.pick(this.#world.nodes));
  }

  #attempt(operation: Operation, node: NodeId): void {
    if (operation.isDone) return;
    const { queue } = this.#world;
    if (queue.nowMs >= operation.deadlineMs) return this.#finish(operation, "unknown");
    const attempt = ++operation.attempt;
    // A retry closes the previous connection, discarding any undelivered request. Membership changes are not
    // deduplicated, so a late copy could move a member back to an old address.
    const isOpen = () => !operation.isDone && operation.attempt === attempt;
    this.#world.send(0, node, operation.request, (response) => {
      if (isOpen()) this.#handle(operation, response);
    }, isOpen);
    queue.after(ATTEMPT_TIMEOUT_MS, () => {
      if (isOpen()) this.#attempt(operation, this.#nodeAfter(node));
    });
  }

  /**
   * Returns the node to try after `unresponsive` has timed out. The choice is round-robin, because five
   * random picks of unreachable nodes would exhaust the deadline.
   */
  #nodeAfter(unresponsive: NodeId): NodeId {
    const { nodes } = this.#world;
    return nodes[(nodes.indexOf(unresponsive) + 1) % nodes.length] ?? unresponsive;
  }

  #handle(operation: Operation, response: ClientResponse | "refused"): void {
    if (response !== "refused" && response.type === "RedirectResponse") {
      return this.#attempt(operation, response.leader);
    }
    // A moving node already listens at its new address, so keep retrying after a failed precondition.
    const isMove = operation.request.type === "ChangeMembersRequest" && operation.request.change === "move";
    const isFinal = response !== "refused" &&
      (response.type !== "ErrorResponse" || response.code === "badRequest" ||
        (response.code === "failedPrecondition" && !isMove));
    if (isFinal) return this.#finish(operation, response);
    const attempt = ++operation.attempt;
    this.#world.queue.after(RETRY_DELAY_MS * (0.5 + this.#random.next()), () => {
      if (operation.attempt === attempt) this.#attempt(operation, this.#random.pick(this.#world.nodes));
    });
  }

  #finish(operation: Operation, outcome: OperationOutcome): void {
    if (operation.isDone) return;
    operation.isDone = true;
    // Copies of a timed-out request may still be in flight.
    if (outcome === "unknown") this.#world.queue.after(DEADLINE_MS, () => this.#inFlight--);
    else this.#inFlight--;
    operation.onDone(outcome);
  }
}
