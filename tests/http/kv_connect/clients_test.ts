/**
 * Deno's own client, as it is, in a process of its own: the same results from drafty as from Deno's own database.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { AccessPolicy } from "../../../src/auth/mod.ts";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { memorySharesOf } from "../../../src/node/mod.ts";
import { Callers } from "../../../src/http/authenticator.ts";
import { HttpListener } from "../../../src/http/mod.ts";
import { KvConnectGateway, systemClock } from "../../../src/http/kv_connect/mod.ts";
import { testOnProcesses } from "../../chaos/registration.ts";
import { DATABASE_ID } from "../test_server.ts";
import { fileOf, runInDeno, suiteInDeno } from "../kv_clients.ts";
import { MachineStore } from "../machine_store.ts";

function database(): { readonly url: string } & AsyncDisposable {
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
  return { url: `http://127.0.0.1:${listener.port}`, [Symbol.asyncDispose]: () => listener.close(() => {}) };
}

testOnProcesses("a program sees no difference between Deno's own database and drafty", async () => {
  await using drafty = database();
  const [expected, steps] = await Promise.all([suiteInDeno(":memory:"), suiteInDeno(drafty.url)]);
  assertEquals(steps, expected);
});

testOnProcesses(
  "a program gets the answers to its writes while its watches are megabytes behind",
  async () => {
    await using drafty = database();
    assertEquals(await runInDeno(fileOf("kv_behind.js"), drafty.url), "caught up\n");
  },
);
