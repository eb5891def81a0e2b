/**
 * The door with a store of this process behind it, and requests as clients send them.
 *
 * @module
 */
import { AccessPolicy, type Grant } from "../../src/auth/mod.ts";
import { DEFAULT_LIMITS } from "../../src/config/mod.ts";
import { type MemoryShares, memorySharesOf } from "../../src/node/mod.ts";
import { Callers } from "../../src/http/authenticator.ts";
import type { Exchange } from "../../src/http/mod.ts";
import { type Clock, type ConnectStore, KvConnectGateway } from "../../src/http/kv_connect/mod.ts";
import { MachineStore } from "./machine_store.ts";

export const DATABASE_ID = "6d6f636b-0000-4000-8000-000000000001";
/** The bodies that set `["a"]` to "hello" and watch it, in hexadecimal. */
export const SET_A = "1216 0a03026100 120d 0a09ff0f220568656c6c6f 1001 1801";
export const WATCH_A = "0a05 0a03026100";
const LOOPBACK = "127.0.0.1";

/** Goes on when it is told to. */
export class ManualClock implements Clock {
  #nowMs = Date.parse("2026-01-01T00:00:00Z");
  #timers = new Map<object, { readonly atMs: number; readonly run: () => void }>();

  wallMs(): number {
    return this.#nowMs;
  }

  nowMs(): number {
    return this.#nowMs;
  }

  after(delayMs: number, run: () => void): () => void {
    const id = {};
    this.#timers.set(id, { atMs: this.#nowMs + delayMs, run });
    return () => void this.#timers.delete(id);
  }

  get timerCount(): number {
    return this.#timers.size;
  }

  pass(ms: number): void {
    this.#nowMs += ms;
    for (const [id, { atMs, run }] of [...this.#timers]) {
      if (atMs <= this.#nowMs && this.#timers.delete(id)) run();
    }
  }
}

interface Sending {
  readonly method?: string;
  readonly peerHost?: string;
  /** By default each request has a connection of its own. */
  readonly exchange?: Exchange;
}

export class Door {
  readonly store = new MachineStore();
  readonly clock = new ManualClock();
  readonly gateway: KvConnectGateway;
  /** Resolve it to close the connections of all watches. */
  readonly watchersGone = Promise.withResolvers<void>();

  /** @param access who may use it; by default everybody on this machine */
  constructor(
    readonly access = new AccessPolicy(),
    shares: Partial<MemoryShares> = {},
    createStore?: () => ConnectStore,
  ) {
    this.gateway = new KvConnectGateway({
      callers: new Callers(access),
      storeFor: createStore ?? (() => this.store),
      databaseId: DATABASE_ID,
      shares: { ...memorySharesOf(undefined, 0), ...shares },
      limits: DEFAULT_LIMITS,
      clock: this.clock,
    });
  }

  /** Sends a body, given in hex, to a path: as Deno does, but for the headers given; null leaves one out. */
  async send(
    path: string,
    bodyHex: string,
    headers: Readonly<Record<string, string | null>> = {},
    { method = "POST", peerHost = LOOPBACK } = {},
  ): Promise<{ readonly status: number; readonly hex: string; readonly text: string }> {
    const response = await this.respond(path, bytesOf(bodyHex), headers, { method, peerHost });
    const bytes = await response.bytes();
    return { status: response.status, hex: bytes.toHex(), text: new TextDecoder().decode(bytes) };
  }

  respond(
    path: string,
    body: BodyInit | null,
    headers: Readonly<Record<string, string | null>> = {},
    { method = "POST", peerHost = LOOPBACK, exchange = exchangeWith(peerHost) }: Sending = {},
  ): Promise<Response> {
    const all = new Headers({
      authorization: "Bearer x",
      "x-denokv-version": "3",
      "x-denokv-database-id": DATABASE_ID,
    });
    for (const [name, value] of Object.entries(headers)) {
      if (value === null) all.delete(name);
      else all.set(name, value);
    }
    const request = new Request(`http://localhost:9101${path}`, {
      method,
      headers: all,
      ...(method === "POST" ? { body } : {}),
    });
    const endless = path.endsWith("/watch") ? { whenSent: () => this.watchersGone.promise } : {};
    return this.gateway.answer(request, { ...exchange, ...endless });
  }
}

/** A request on a connection of its own, whose client takes every answer at once. */
export function exchangeWith(peerHost: string): Exchange {
  return { peerHost, line: { closeAsStalled() {} }, whenSent: () => Promise.resolve() };
}

/** A policy that knows one token for each of these roles. A hash is the text itself here. */
export function accessWith(tokens: Readonly<Record<string, Grant["role"]>>): AccessPolicy {
  const sha256 = (text: string) => new TextEncoder().encode(text);
  const grants = Object.entries(tokens).map(([token, role]) => (
    { name: `the ${role}`, role, scopes: "everywhere" as const, tokenHash: sha256(token) }
  ));
  return new AccessPolicy({ grants, sha256 });
}

export function bytesOf(hex: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.fromHex(hex.replaceAll(" ", ""));
}
