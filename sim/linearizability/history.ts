/**
 * A totally ordered history of client invocations and responses. The simulator and the chaos tests record it;
 * `linearizability.ts` checks it.
 *
 * Events are numbered by a counter. With a coarse clock or several clocks, events could tie or swap, and a
 * stale read could pass as concurrent.
 *
 * A full scan (`data`) is recorded as one get per key, each spanning the whole request. This verifies that
 * every key was current, but not that the scan was a point-in-time view.
 *
 * @module
 */

interface Call {
  /** Unique within a history and ascending in call order. */
  readonly id: number;
  readonly client: number;
  readonly key: string;
  /** Event number of the invocation. */
  readonly invokedAt: number;
  /**
   * Event number of the response. Undefined while the outcome is unknown: the operation may take effect at
   * any time after its invocation, or never.
   */
  readonly returnedAt: number | undefined;
}

export interface PutOperation extends Call {
  readonly kind: "put";
  readonly input: string;
}

export interface GetOperation extends Call {
  readonly kind: "get";
  /** The value read; undefined for a missing key. Meaningless until the operation completes. */
  readonly output: string | undefined;
}

export interface DeleteOperation extends Call {
  readonly kind: "delete";
  /** Whether the key existed; undefined until the operation completes. */
  readonly output: boolean | undefined;
}

/** One operation of one client on one key. */
export type Operation = PutOperation | GetOperation | DeleteOperation;

export type Invocation =
  | { readonly client: number; readonly key: string; readonly kind: "put"; readonly input: string }
  | { readonly client: number; readonly key: string; readonly kind: "get" | "delete" };

/** Records invocations and responses. */
export class OperationRecorder {
  /** The operations that ended in an error, for display. To the checker, their outcome is still unknown. */
  readonly failedIds = new Set<number>();
  readonly #operations = new Map<number, Operation>();
  #nextEvent = 1;

  /** The number of invocations and responses so far. */
  get eventCount(): number {
    return this.#nextEvent - 1;
  }

  /** Records an invocation and returns its id. Call this before sending the request. */
  invoke(invocation: Invocation): number {
    const invokedAt = this.#nextEvent++;
    const id = invokedAt;
    const call = { id, client: invocation.client, key: invocation.key, invokedAt, returnedAt: undefined };
    switch (invocation.kind) {
      case "put":
        this.#operations.set(id, { ...call, kind: "put", input: invocation.input });
        break;
      case "get":
        this.#operations.set(id, { ...call, kind: "get", output: undefined });
        break;
      case "delete":
        this.#operations.set(id, { ...call, kind: "delete", output: undefined });
        break;
      default:
        invocation satisfies never;
    }
    return id;
  }

  /**
   * Records a response: the value (undefined if missing) for a get, whether the key existed for a delete, and
   * undefined for a put. Throws a RangeError if the operation is not pending or the output has the wrong
   * type, since a malformed history would invalidate the check.
   */
  complete(id: number, output: string | boolean | undefined): void {
    const operation = this.pending(id);
    const returnedAt = this.#nextEvent++;
    if (operation.kind === "get" && typeof output !== "boolean") {
      this.#operations.set(id, { ...operation, output, returnedAt });
    } else if (operation.kind === "delete" && typeof output === "boolean") {
      this.#operations.set(id, { ...operation, output, returnedAt });
    } else if (operation.kind === "put" && output === undefined) {
      this.#operations.set(id, { ...operation, returnedAt });
    } else {
      throw new RangeError(`operation ${id}: a ${operation.kind} cannot return ${JSON.stringify(output)}`);
    }
  }

  /** Removes an operation that is known never to take effect, such as one that no node accepted. */
  drop(id: number): void {
    this.pending(id);
    this.#operations.delete(id);
  }

  /** All operations in call order. Those without a response have an unknown outcome. */
  operations(): Operation[] {
    return [...this.#operations.values()];
  }

  /** Returns the operation with this id. Throws a RangeError unless the operation is pending. */
  pending(id: number): Operation {
    const operation = this.#operations.get(id);
    if (operation === undefined) throw new RangeError(`operation ${id}: never called, or dropped`);
    if (operation.returnedAt !== undefined) throw new RangeError(`operation ${id}: already completed`);
    return operation;
  }
}
