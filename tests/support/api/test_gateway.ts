/**
 * A KV Connect gateway on an in-process store, with helpers for sending requests.
 *
 * @module
 */
import { AccessPolicy, type Grant } from "../../../src/auth/mod.ts";
import type { Capacity, MemoryPools, Pool } from "../../../src/runtime/mod.ts";
import { HttpAuthenticator } from "../../../src/api/http/authenticator.ts";
import type { ConnectionHandle } from "../../../src/net/http/mod.ts";
import { KvConnectGateway } from "../../../src/api/kv_connect/mod.ts";
import type { StoreService } from "../../../src/service/mod.ts";
import { FakeNode } from "../service/fake_node.ts";
import { MachineStore } from "./machine_store.ts";
import { createConnection, TestRequest } from "./test_request.ts";
import { ManualClock } from "../manual_clock.ts";
import { createCapacity } from "../listeners.ts";

export const DATABASE_ID = "6d6f636b-0000-4000-8000-000000000001";
/** Hex request bodies that set `["a"]` to "hello" and watch it. */
export const SET_A = "1216 0a03026100 120d 0a09ff0f220568656c6c6f 1001 1801";
export const WATCH_A = "0a05 0a03026100";
const LOOPBACK = "127.0.0.1";

interface SendOptions {
  readonly method?: string;
  readonly peerHost?: string;
  /** Defaults to a new connection per request. */
  readonly connection?: ConnectionHandle;
}

export class TestGateway {
  readonly clock = new ManualClock();
  readonly store = new MachineStore(new FakeNode(this.clock));
  readonly gateway: KvConnectGateway;
  readonly capacity: Capacity;
  readonly watches: Pool;
  readonly requests: TestRequest[] = [];

  /** @param access defaults to no authentication */
  constructor(
    readonly access = new AccessPolicy(),
    pools: Partial<MemoryPools> = {},
    createStore?: () => StoreService,
  ) {
    this.capacity = createCapacity(this.clock, { pools });
    this.watches = this.capacity.watches;
    this.gateway = new KvConnectGateway({
      authenticator: new HttpAuthenticator(access),
      createStore: createStore ?? (() => this.store),
      databaseId: DATABASE_ID,
      capacity: this.capacity,
      clock: this.clock,
    });
  }

  /** Sends a hex body with Deno's headers. `headers` overrides them, and null removes one. */
  async send(
    path: string,
    bodyHex: string,
    headers: Readonly<Record<string, string | null>> = {},
    { method = "POST", peerHost = LOOPBACK } = {},
  ): Promise<{ readonly status: number; readonly hex: string; readonly text: string }> {
    const response = await this.respond(path, fromHex(bodyHex), headers, { method, peerHost });
    const bytes = await response.bytes();
    return { status: response.status, hex: bytes.toHex(), text: new TextDecoder().decode(bytes) };
  }

  async respond(
    path: string,
    body: BodyInit | null,
    headers: Readonly<Record<string, string | null>> = {},
    { method = "POST", peerHost = LOOPBACK, connection = createConnection(peerHost) }: SendOptions = {},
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
    const request = new TestRequest(`http://localhost:9101${path}`, {
      method,
      headers: all,
      ...(method === "POST" ? { body } : {}),
    }, connection);
    this.requests.push(request);
    return request.toResponse(await this.gateway.handle(request));
  }

  disconnectAll(): void {
    for (const request of this.requests) request.close();
  }
}

/** Creates a policy from a token-to-role map, using the identity function as the hash. */
export function createAccessPolicy(tokens: Readonly<Record<string, Grant["role"]>>): AccessPolicy {
  const sha256 = (text: string) => new TextEncoder().encode(text);
  const grants = Object.entries(tokens).map(([token, role]) => (
    { name: `${role}-user`, role, scopes: "everywhere" as const, tokenHash: sha256(token) }
  ));
  return new AccessPolicy({ grants, sha256 });
}

export function fromHex(hex: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.fromHex(hex.replaceAll(" ", ""));
}
