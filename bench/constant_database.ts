/**
 * The KV Connect gateway on a stub store: every read returns the same entry and every write succeeds. Its
 * throughput is the upper bound set by HTTP and the client. Prints its port and runs until killed.
 *
 * @module
 */
import { AccessPolicy } from "../src/auth/mod.ts";
import { DEFAULT_LIMITS } from "../src/config/mod.ts";
import { computeMemoryPools } from "../src/node/mod.ts";
import { HttpAuthenticator } from "../src/http/authenticator.ts";
import { HttpListener } from "../src/http/mod.ts";
import {
  type ConnectStore,
  deriveDatabaseId,
  KvConnectGateway,
  systemClock,
} from "../src/http/kv_connect/mod.ts";

const ENTRY = {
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
  rejection: "none",
  mutation: 0,
  deletedCount: 0,
  sums: [],
  hasMore: false,
} as const;

const store: ConnectStore = {
  read: ({ ranges }) => Promise.resolve(ranges.map(() => ({ entries: [ENTRY] }))),
  write: () => Promise.resolve({ version: 8, result: DONE }),
  async *watch() {},
  close() {},
};

const gateway = new KvConnectGateway({
  createStore: () => store,
  databaseId: await deriveDatabaseId("constant"),
  pools: computeMemoryPools(undefined, 0),
  limits: DEFAULT_LIMITS,
  authenticator: new HttpAuthenticator(new AccessPolicy()),
  clock: systemClock,
});
console.log(new HttpListener(gateway, { hostname: "127.0.0.1", port: 0 }).port);
