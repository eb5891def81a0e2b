/**
 * The door for clients of Deno KV with nothing behind it: every read finds the same pair, every write is done. What it
 * answers in a second is what HTTP and the clients take, whatever a node does.
 *
 * It prints its port, and runs until it is ended.
 *
 * @module
 */
import { AccessPolicy } from "../src/auth/mod.ts";
import { DEFAULT_LIMITS } from "../src/config/mod.ts";
import { memorySharesOf } from "../src/node/mod.ts";
import { Callers } from "../src/http/authenticator.ts";
import { HttpListener } from "../src/http/mod.ts";
import {
  type ConnectStore,
  databaseIdOf,
  KvConnectGateway,
  systemClock,
} from "../src/http/kv_connect/mod.ts";

const PAIR = {
  // ["bench", 1]
  key: Uint8Array.fromHex("0262656e63680021bff0000000000000"),
  value: new Uint8Array(256),
  encoding: "bytes",
  version: 7,
  expiresAtMs: 0,
  ttlMs: 0,
  lease: 0,
} as const;
const DONE = {
  status: "done",
  failed: [],
  refusal: "none",
  mutation: 0,
  deletedCount: 0,
  hasMore: false,
} as const;

const store: ConnectStore = {
  read: ({ ranges }) => Promise.resolve(ranges.map(() => ({ pairs: [PAIR] }))),
  write: () => Promise.resolve({ version: 8, result: DONE }),
  async *watch() {},
  close() {},
};

const gateway = new KvConnectGateway({
  storeFor: () => store,
  databaseId: await databaseIdOf("constant"),
  shares: memorySharesOf(undefined, 0),
  limits: DEFAULT_LIMITS,
  callers: new Callers(new AccessPolicy()),
  clock: systemClock,
});
console.log(new HttpListener(gateway, { hostname: "127.0.0.1", port: 0 }).port);
