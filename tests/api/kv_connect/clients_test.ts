/**
 * Differential tests: Deno's unmodified client must get the same results from drafty as from Deno's local
 * database.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { AccessPolicy } from "../../../src/auth/mod.ts";
import { systemClock } from "../../support/manual_clock.ts";
import { HttpAuthenticator } from "../../../src/api/http/authenticator.ts";
import { TestListener } from "../../support/api/test_listener.ts";
import { KvConnectGateway } from "../../../src/api/kv_connect/mod.ts";
import { DATABASE_ID } from "../../support/api/test_gateway.ts";
import { resolveScript, runInDeno, runSuiteInDeno } from "../../support/api/kv_clients.ts";
import { MachineStore } from "../../support/api/machine_store.ts";
import { slowTest } from "../../support/slow.ts";
import { createCapacity } from "../../support/listeners.ts";

function database(): { readonly url: string } & AsyncDisposable {
  const store = new MachineStore();
  const gateway = new KvConnectGateway({
    createStore: () => store,
    databaseId: DATABASE_ID,
    capacity: createCapacity(systemClock),
    authenticator: new HttpAuthenticator(new AccessPolicy()),
    clock: systemClock,
  });
  const listener = new TestListener(gateway);
  return { url: `http://127.0.0.1:${listener.port}`, [Symbol.asyncDispose]: () => listener.close(() => {}) };
}

slowTest("the KV suite gives the same results on drafty and on Deno's local database", async () => {
  await using drafty = database();
  const [expected, steps] = await Promise.all([runSuiteInDeno(":memory:"), runSuiteInDeno(drafty.url)]);
  assertEquals(steps, expected);
});

slowTest(
  "writes complete while the client's watches lag by megabytes",
  async () => {
    await using drafty = database();
    assertEquals(await runInDeno(resolveScript("kv_lagging_watches.js"), drafty.url), "caught up\n");
  },
);
