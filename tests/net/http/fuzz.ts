/**
 * Fuzzes the HTTP listener and the gateways' memory pools on the virtual platform. Each seed runs concurrent
 * connections against a new server, and fails on an internal error, a missing or malformed response, or a leak.
 *
 * ```sh
 * deno task stress http --seed 1 --connections 1000
 * ```
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { AccessPolicy } from "../../../src/auth/mod.ts";
import { FALLBACK_LIMITS } from "../../support/listeners.ts";
import { HttpAuthenticator } from "../../../src/api/http/authenticator.ts";
import { GatewayResources } from "../../../src/api/http/gateway/resources.ts";
import type { HttpRequest, HttpResponse } from "../../../src/net/http/mod.ts";
import { Random } from "../../../sim/platform/mod.ts";
import type { StoreService } from "../../../src/service/mod.ts";
import { type Conversation, generateConversation } from "./fuzz_input.ts";
import { type RawClient, VirtualServer } from "../../support/api/virtual_server.ts";

const CONNECTIONS_PER_SEED = 25;
const ROUNDS = 6;
/** Enough for a connection's pipelined requests to time out one after another. */
const SETTLE_MS = 130_000;
/** Makes the server queue, reject and evict. */
const TIGHT_LIMITS = { ...FALLBACK_LIMITS, httpConnections: 7, frameTimeoutMs: 200 };
const LARGE_BODY = new Uint8Array(17_000);
const HUGE_BODY = new Uint8Array(400_000);

/** A server with a handler for each way of reading a request and sending a response. */
class Target {
  readonly server: VirtualServer;
  readonly internalErrors: string[] = [];
  /** Open requests, running handlers and running generators. */
  #activeCount = 0;
  readonly #resources: GatewayResources;
  readonly #random: Random;

  constructor(random: Random, isTight: boolean) {
    const [limits, poolBytes] = isTight ? [TIGHT_LIMITS, 80_000] : [FALLBACK_LIMITS, 2 ** 25];
    this.#random = random;
    this.server = new VirtualServer((request) => {
      this.#activeCount += 2;
      request.onClose(() => this.#activeCount--);
      return this.#handle(request).finally(() => this.#activeCount--);
    }, {
      limits,
      pools: {
        transportBytes: poolBytes,
        requestBytes: poolBytes,
        responseBytes: poolBytes,
        watchBytes: poolBytes,
      },
      onWarning: (kind, message) => kind === "internal" && this.internalErrors.push(message),
    });
    const { process } = this.server;
    this.#resources = new GatewayResources({
      authenticator: new HttpAuthenticator(new AccessPolicy(), true),
      clock: process,
      createStore: () => ({} as StoreService), // no handler uses it
      capacity: this.server.capacity,
    });
  }

  /** Everything that is still in use. */
  get leaks() {
    const { listener: { counts: { open, incompleteBytes } }, capacity, timers } = this.server;
    return [
      ...Object.entries({ open, incompleteBytes, timers: timers.size, active: this.#activeCount }),
      ...capacity.memory.map(({ pool, bytes }) => [pool, bytes]),
    ].filter(([, amount]) => amount !== 0);
  }

  async #handle(request: HttpRequest): Promise<HttpResponse> {
    const resources = this.#resources;
    const output = resources.outputs.open(request);
    const status = 200;
    switch (request.path) {
      case "/early":
        return { status: this.#random.pick([204, 401]), body: "early" };
      case "/large": {
        const body = this.#random.chance(0.1) ? HUGE_BODY : LARGE_BODY;
        return { status, body: await output.build(() => body, ({ length }) => length) };
      }
      case "/watch": {
        resources.callers.authenticate(request).streams.open(request, output, () => {});
        const sizes = [10, 2_000];
        const build = () =>
          this.#pause().then(() => sizes.length > 0 ? LARGE_BODY.subarray(0, sizes.pop()) : undefined);
        return { status, body: output.stream(build) };
      }
      case "/duplex":
        return { status, body: this.#copy(request), trailers: { done: "yes" } };
      default:
        if (request.path === "/slow") await this.#pause();
        return await resources.bodies.withBody(request, (body) => Promise.resolve({ status, body }));
    }
  }

  async *#copy(request: HttpRequest) {
    this.#activeCount++;
    try {
      for (let chunk = await request.read(); chunk !== undefined; chunk = await request.read()) yield chunk;
    } finally {
      this.#activeCount--;
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.server.process.after(this.#random.below(50), resolve));
  }
}

/** Returns the statuses and error codes that the client received. */
function checkResponses(client: RawClient, conversation: Conversation, mayBeClosed: boolean): string[] {
  const { isHttp2, corruption, requestIds, bytes } = conversation;
  const mustComplete = corruption === "none" && !(mayBeClosed && client.isClosed);
  if (!isHttp2 || String.fromCharCode(...bytes.subarray(0, 3)) !== "PRI") {
    const { statuses } = client;
    if (mustComplete) {
      assertEquals([statuses.length, client.isClosed], [requestIds.length, false], "responses");
    }
    return statuses.map(String);
  }
  const frames = client.takeFrames();
  const ended = new Set<number>();
  for (const frame of frames) {
    assert(!ended.has(parseInt(frame)) || !/data|headers/.test(frame), `${frame} on a closed stream`);
    if (/ end$| reset /.test(frame)) ended.add(parseInt(frame));
  }
  if (corruption !== "bytes") assert(client.isClosed || frames.includes("ping"), "no response to PING");
  if (mustComplete) assertEquals(requestIds.filter((id) => !ended.has(id)), [], "streams without a response");
  const codes = frames.flatMap((frame) => /(?:reset|goaway) (\w+)/.exec(frame)?.[1] ?? []);
  if (corruption === "none" && !mayBeClosed) assertEquals(codes.filter((code) => code !== "noError"), []);
  return codes;
}

async function runSeed(seed: number): Promise<string[]> {
  const random = new Random(seed, "http fuzzer");
  const isTight = random.chance(0.3);
  const shutdownRound = random.chance(0.1) ? random.below(ROUNDS) : undefined;
  const target = new Target(random, isTight);
  const { server } = target;
  const peers = Array.from({ length: CONNECTIONS_PER_SEED }, () => {
    const fault = random.chance(0.25) ? random.pick(["abort", "halfClose", "stall", "neverRead"]) : undefined;
    const client = server.connect({ reads: fault !== "neverRead" });
    const lastRound = fault === undefined || fault === "neverRead" ? ROUNDS : random.below(ROUNDS);
    return { ...generateConversation(random), client, fault, lastRound, sentBytes: 0 };
  });
  let isShuttingDown = false;
  for (let round = 0; round < ROUNDS; round++) {
    for (const peer of peers.filter(({ lastRound }) => round <= lastRound)) {
      const { client, bytes, sentBytes, fault, lastRound } = peer;
      peer.sentBytes += round === ROUNDS - 1 ? Infinity : random.below(random.pick([10, 200, bytes.length]));
      const part = bytes.subarray(sentBytes, peer.sentBytes);
      if (part.length > 0) client.write(part);
      if (round === lastRound && fault === "abort") client.abort();
      if (round === lastRound && fault === "halfClose") await client.halfClose();
    }
    if (round === shutdownRound) {
      isShuttingDown = true;
      void server.listener.close().then(() => isShuttingDown = false);
    }
    await server.run(random.pick([0, 10, 60]));
  }
  await server.run(SETTLE_MS);
  const outcomes = peers.filter(({ fault }) => fault === undefined)
    .flatMap((peer) => checkResponses(peer.client, peer, isTight || shutdownRound !== undefined));
  for (const { client, fault } of peers) {
    if (fault === "neverRead") client.abort();
    else if (!client.isClosed) await client.halfClose();
  }
  await server.run(SETTLE_MS);
  const { internalErrors, leaks } = target;
  assertEquals(
    { internalErrors, leaks, isShuttingDown },
    { internalErrors: [], leaks: [], isShuttingDown: false },
  );
  return outcomes;
}

/** Returns how often each HTTP/1.1 status and HTTP/2 error code occurred. */
export async function fuzz(firstSeed: number, connectionCount: number, onProgress = (_count: number) => {}) {
  const counts: Record<string, number> = {};
  for (let seed = firstSeed, count = 0; count < connectionCount; seed++) {
    const outcomes = await runSeed(seed).catch((cause) => {
      throw new Error(`seed ${seed} failed; replay it with deno task stress http --seed ${seed}`, { cause });
    });
    for (const outcome of outcomes) counts[outcome] = (counts[outcome] ?? 0) + 1;
    onProgress(count += CONNECTIONS_PER_SEED);
  }
  return counts;
}

if (import.meta.main) {
  const { seed = Date.now(), connections = 100_000 } = parseArgs(Deno.args);
  console.log(`fuzzing ${connections} connections from seed ${seed}`);
  const counts = await fuzz(Number(seed), Number(connections), (count) => {
    if (count % 10_000 === 0) console.log(`${count} connections`);
  });
  console.log("no crash, hang or leak; statuses and error codes:", counts);
}
