/**
 * A light mixed load. Requests start at a fixed rate, so an outage counts in proportion to its length.
 *
 * @module
 */
import { readLines } from "../../../src/cli/terminal/lines.ts";
import { type Client, connect } from "../../../src/client/mod.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { VALUE } from "../../../bench/suite/measurement.ts";
import type { Node, System } from "./systems.ts";

/** Each client sends one put and one get per interval. */
const INTERVAL_MS = 100;
const KEY = btoa("availability");

export interface Sample {
  /** Undefined for the native client. */
  readonly node: Node | undefined;
  readonly operation: "put" | "get" | "watch";
  readonly startMs: number;
  readonly endMs: number;
  readonly error: string | undefined;
}

export class Load implements AsyncDisposable {
  /** The finished requests. */
  readonly samples: Sample[] = [];
  readonly #timeoutMs: number;
  readonly #native: Client | undefined;
  readonly #closed = new AbortController();
  readonly #requests: Promise<void>[] = [];
  readonly #watches = new Map<Node, { revisions: Set<number>; ended: Promise<unknown> }>();
  readonly #acknowledged: number[] = [];
  #timer: ReturnType<typeof setInterval> | undefined;

  private constructor(native: Client | undefined, timeoutMs: number) {
    this.#native = native;
    this.#timeoutMs = timeoutMs;
  }

  static async start({ nodes, servers }: System, timeoutMs: number): Promise<Load> {
    const native = servers && await connect({ servers, timeoutMs });
    const load = new Load(native, timeoutMs);
    for (const node of nodes) {
      const revisions = new Set<number>();
      load.#watches.set(node, { revisions, ended: load.#watch(node, revisions).catch(String) });
    }
    const senders = nodes.flatMap((node) => [
      () => load.#record(node, "put", () => load.#put(node)),
      () => load.#record(node, "get", () => load.#get(node)),
    ]);
    if (native !== undefined) {
      senders.push(
        () => load.#record(undefined, "put", () => native.put("native", VALUE)),
        () => load.#record(undefined, "get", () => native.get("native")),
      );
    }
    const requests = load.#requests;
    load.#timer = setInterval(
      () => requests.push(senders[requests.length % senders.length]!()),
      INTERVAL_MS / senders.length,
    );
    return load;
  }

  /** Runs for a while, and returns a predicate for the requests that were sent meanwhile. */
  async run(durationMs: number): Promise<(sample: Sample) => boolean> {
    const fromMs = performance.now();
    await sleep(durationMs);
    const toMs = performance.now();
    return ({ startMs }) => startMs >= fromMs && startMs < toMs;
  }

  /** Waits for the pending requests and watch events. Returns all samples except those of the `excused` node. */
  async finish(excused?: Node): Promise<Sample[]> {
    clearInterval(this.#timer);
    await Promise.all(this.#requests);
    const watches = [...this.#watches].filter(([node]) => node !== excused);
    await Promise.all(watches.map(([node, { revisions, ended }]) =>
      this.#record(node, "watch", async () => {
        const isComplete = () => this.#acknowledged.every((revision) => revisions.has(revision));
        await eventually("every acknowledged put", this.#timeoutMs, isComplete).catch(async (error) => {
          throw await Promise.race([ended, error]); // prefers the reason why the watch ended, if it has
        });
      })
    ));
    return this.samples.filter(({ node }) => node === undefined || node !== excused);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    this.#closed.abort();
    await this.#native?.close();
    await Promise.all([...this.#requests, ...this.#watches.values().map(({ ended }) => ended)]);
  }

  async #record(node: Sample["node"], operation: Sample["operation"], send: () => Promise<unknown>) {
    const startMs = performance.now();
    const error = await send().then(() => undefined, String);
    this.samples.push({ node, operation, startMs, endMs: performance.now(), error });
  }

  async #put(node: Node): Promise<void> {
    const { header } = await this.#call(node, "kv/put", { key: KEY, value: VALUE.toBase64() });
    this.#acknowledged.push(Number(header.revision));
  }

  async #get(node: Node): Promise<void> {
    const expected = this.#acknowledged.at(-1) ?? 0;
    const { kvs } = await this.#call(node, "kv/range", { key: KEY });
    if (Number(kvs?.[0].mod_revision ?? 0) < expected) throw new Error("stale read");
  }

  async #watch(node: Node, revisions: Set<number>): Promise<never> {
    const { body } = await post(
      node,
      "watch",
      { create_request: { key: KEY, start_revision: 1 } },
      this.#closed.signal,
    );
    // Deno ignores the signal of a fetch whose Response has been garbage-collected.
    const chunks = body!.pipeThrough(new TransformStream<Uint8Array, Uint8Array>(), {
      signal: this.#closed.signal,
    });
    for await (const line of readLines(chunks)) {
      const { result } = JSON.parse(line);
      if (result === undefined || result.canceled) throw new Error(line);
      for (const { kv } of result.events ?? []) revisions.add(Number(kv.mod_revision));
    }
    throw new Error("the watch ended");
  }

  async #call(node: Node, path: string, request: object) {
    const timeout = new AbortController();
    const timer = setTimeout(
      () => timeout.abort(new Error(`no response in ${this.#timeoutMs} ms`)),
      this.#timeoutMs,
    );
    try {
      return await (await post(node, path, request, AbortSignal.any([timeout.signal, this.#closed.signal])))
        .json();
    } finally {
      clearTimeout(timer);
    }
  }
}

async function post({ url }: Node, path: string, request: object, signal: AbortSignal): Promise<Response> {
  const response = await fetch(`${url}/v3/${path}`, {
    method: "POST",
    body: JSON.stringify(request),
    signal,
  });
  if (response.ok) return response;
  throw new Error(`${response.status} ${(await response.text()).trim()}`);
}
