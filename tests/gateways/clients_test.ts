/**
 * Deno's own client, as it is, in a process of its own: the same results from drafty as from Deno's own database.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { AccessPolicy } from "../../src/access/mod.ts";
import { DEFAULT_LIMITS } from "../../src/config/mod.ts";
import { memorySharesOf } from "../../src/node/mod.ts";
import { Callers } from "../../src/gateways/callers.ts";
import { HttpListener } from "../../src/gateways/http/mod.ts";
import { KvConnectGateway, systemClock } from "../../src/gateways/kv_connect/mod.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { DATABASE_ID } from "./door.ts";
import { suiteInDeno } from "./kv_clients.ts";
import { MachineStore } from "./machine_store.ts";

testOnProcesses("a program sees no difference between Deno's own database and drafty", async () => {
  const store = new MachineStore();
  const gateway = new KvConnectGateway({
    storeFor: () => store,
    databaseId: DATABASE_ID,
    shares: memorySharesOf(undefined, 0),
    limits: DEFAULT_LIMITS,
    callers: new Callers(new AccessPolicy()),
    clock: systemClock,
  });
  const listener = new HttpListener(gateway, { hostname: "127.0.0.1", port: 0 });
  try {
    const [expected, steps] = await Promise.all([
      suiteInDeno(":memory:"),
      suiteInDeno(`http://127.0.0.1:${listener.port}`),
    ]);
    assertEquals(steps, expected);
  } finally {
    await listener.close(() => {});
  }
});
