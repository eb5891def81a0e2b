/**
 * Runs work whose cost a client controls within the event loop budget.
 *
 * @module
 */
import { runToEnd, type Sliced } from "../../../formats/deno_kv/mod.ts";
import { Semaphore } from "../../../runtime/mod.ts";
import { EventCache } from "../../../service/mod.ts";
import { type ConnectionHandle, HttpError, type HttpRequest } from "../../../net/http/mod.ts";

type Budget = Pick<ConnectionHandle, "runInBudget">;

/** Input of this size takes at most a few milliseconds to convert. */
export const SMALL_INPUT_BYTES = 16 * 1024;
/** Each holds up to 1.6 MiB. */
const MAX_WATCH_BACKLOG = 4;

export function runInBudget<Result>(connection: Budget, work: () => Result): Promise<Result> {
  return new Promise((resolve) => connection.runInBudget(() => resolve(Promise.try(work))));
}

async function runSliced<Result>(
  connection: Budget,
  work: Pick<Sliced<Result>, "next">,
): Promise<Result> {
  for (;;) {
    const step = await runInBudget(connection, () => work.next());
    if (step.done) return step.value;
  }
}

/** A formatted change and its stored value. `length` is their combined size. */
interface JsonEvent {
  readonly text: string;
  readonly value: Uint8Array;
  readonly length: number;
}

/** Converts between JSON and stored data on behalf of one request. */
export interface Converter {
  /**
   * The caller must limit how much input waits here.
   *
   * @throws {HttpError} if the request is cancelled first
   */
  run<Result>(inputBytes: number, work: Sliced<Result>): Promise<Result>;
  /** That limit for all watches together, in responses. */
  readonly watchBacklog: Semaphore;
  readonly events: EventCache<JsonEvent>;
}

/** Large conversions run one at a time, because each can hold many times the size of its input. */
export class Converters {
  readonly #large = new Semaphore(1);
  readonly #watchBacklog = new Semaphore(MAX_WATCH_BACKLOG);
  readonly #events: EventCache<JsonEvent>;

  constructor(nowMs: () => number) {
    this.#events = new EventCache(nowMs);
  }

  forRequest(request: Pick<HttpRequest, "connection" | "isClosed">): Converter {
    const unlessClosed = <Result>(step: () => Result) => () => {
      if (request.isClosed) throw new HttpError("notDone", "the request was cancelled");
      return step();
    };
    return {
      run: (inputBytes, work) =>
        inputBytes <= SMALL_INPUT_BYTES
          ? runInBudget(request.connection, unlessClosed(() => runToEnd(work)))
          : this.#large.run(
            1,
            () => runSliced(request.connection, { next: unlessClosed(() => work.next()) }),
          ),
      watchBacklog: this.#watchBacklog,
      events: this.#events,
    };
  }
}
