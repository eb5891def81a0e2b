/** Queue calls that are refused at first: by a node of 0.2.0, or behind due jobs. */
import { assertEquals, assertRejects } from "@std/assert";
import { type ClientRequest, type ClientResponse, STORE_COMMANDS } from "../../packraft/mod.ts";
import { createEnqueue, createQueueCalls } from "../../src/calls/mod.ts";
import { FailedPreconditionError, ForbiddenError, RequestError, RpcCalls } from "../../src/client/mod.ts";
import { requiredCommandLevel } from "../../src/kv/mod.ts";
import { encodeResult } from "../../src/kv/results.ts";
import { unknownCommand } from "../../src/replica/requests/responses.ts";
import { createRejection } from "../../src/service/requests/mod.ts";
import { VirtualHost, virtualTest } from "../support/client/virtual_store.ts";
import { textPayload } from "../support/kv/direct_queue.ts";
import { FakeNode } from "../support/service/fake_node.ts";

const UNKNOWN = unknownCommand("drafty", new Uint8Array());
const SCOPE_DENIAL = 'permission denied: app can only access plain keys with prefix "app/"';
const NOT_YET = {
  type: "SubmitResponse",
  index: 1,
  result: encodeResult({ status: "rejected", rejection: "dueMessages" }),
} as const;

/** Answers the commands of feature level 2 with `response`. */
function refuseNew(response: ClientResponse) {
  return (request: ClientRequest) =>
    request.type === "SubmitRequest" && requiredCommandLevel(request.command) > 1 ? response : undefined;
}

for (
  const [token, refusal] of [["an admin", UNKNOWN], [
    "a scoped",
    createRejection("forbidden", SCOPE_DENIAL),
  ]] as const
) {
  virtualTest(`${token} token purges on 0.2.0, and spares a later job`, async (client, _, store) => {
    store.intercept = refuseNew(refusal);
    const queue = client.queue();
    for (const options of [{ state: "ready" }, {}] as const) {
      await queue.enqueue("earlier");
      const [count, { id }] = await Promise.all([queue.purge(options), queue.enqueue("later")]);
      assertEquals([count, await queue.cancel(id)], [1, true]);
    }
  });

  virtualTest(`${token} token is told to upgrade 0.2.0 for a new command`, async (client, _, store) => {
    store.intercept = refuseNew(refusal);
    const queue = client.queue();
    const tenant = queue.tenant("a");
    const calls = [
      () => queue.pause({ forMs: 1 }),
      () => queue.configure({ tenantMaxJobs: 1, tenantConcurrency: null }),
      () => tenant.configure({ maxJobs: null }),
      () => tenant.purge(),
      () => tenant.retryAll(),
    ];
    for (const call of calls) await assertRejects(call, FailedPreconditionError, "upgrade the nodes");
  });

  virtualTest(`${token} token writes settings back on 0.2.0, in call order`, async (client, _, store) => {
    store.intercept = refuseNew(refusal);
    const queue = client.queue();
    const { isPaused: _isPaused, ...settings } = await queue.settings();
    await Promise.all([
      queue.configure({ ...settings, groupConcurrency: 2 }),
      queue.configure({ concurrency: 3 }),
    ]);
    const { groupConcurrency, concurrency } = await queue.settings();
    assertEquals([groupConcurrency, concurrency], [2, 3]);
  });
}

virtualTest("a token that lacks access is not told to upgrade", async (client, _, store) => {
  const queue = client.queue();
  for (
    const [message, call] of [
      [`${SCOPE_DENIAL}, not the key "default"`, () => queue.tenant("a").pause()],
      [
        "permission denied: app has the read role, but this request requires write",
        () => queue.tenant("a").pause(),
      ],
      [SCOPE_DENIAL, () => queue.pause()],
      [SCOPE_DENIAL, () => queue.purge({ state: "ready" })],
    ] as const
  ) {
    store.intercept = () => createRejection("forbidden", message);
    await assertRejects(call, ForbiddenError);
  }
});

Deno.test("a follower's own callers can purge under a leader of 0.2.0, or are told to upgrade", async () => {
  const node = new FakeNode();
  const write = node.write.bind(node);
  node.write = (identity, request, limits, onOutcome) => {
    if (requiredCommandLevel(request.command) <= 1) write(identity, request, limits, onOutcome);
    else onOutcome(UNKNOWN as Parameters<typeof onOutcome>[0], false);
  };
  const service = node.createService();
  const queue = createQueueCalls(service, "", "jobs");
  await queue.enqueue(createEnqueue("", "jobs", textPayload("job")));
  assertEquals(await queue.purge("any"), 1);
  await assertRejects(() => queue.forTenant("a").pause(), FailedPreconditionError, "upgrade the nodes");
  await assertRejects(() => service.command("grantLease", { ttlMs: 0 }), RequestError);
});

/** Refuses the first `count` purges, as a store does while it moves due jobs. Calls `onPurge` for each. */
function refusePurges(count: number, onPurge: (clientId: string) => void = () => {}) {
  return (request: ClientRequest) => {
    if (request.type !== "SubmitRequest" || request.command[1] !== STORE_COMMANDS.purge.number) return;
    onPurge(request.clientId.toHex());
    return count-- > 0 ? NOT_YET : undefined;
  };
}

virtualTest("later writes wait for a purge that is repeated, and do not time out", async (_, __, store) => {
  const host = new VirtualHost(store, 1, { timeoutMs: 1_000 });
  host.responseDelayMs = 100;
  const queue = host.client.queue();
  await queue.enqueue("earlier", { delayMs: 60_000 });
  store.intercept = refusePurges(30);
  const [count, { id }] = await Promise.all([
    queue.purge({ state: "delayed" }),
    queue.enqueue("later", { delayMs: 60_000 }),
  ]);
  assertEquals([count, (await queue.get(id))?.state], [1, "delayed"]);
  await host.client.close();
});

virtualTest("a repeated purge follows the same new request ids on each call", async (_, host, store) => {
  const queue = createQueueCalls(new RpcCalls(host.rpc, host), "", "jobs");
  const ids: string[] = [];
  for (let call = 0; call < 2; call++) {
    store.intercept = refusePurges(2, (id) => ids.push(id));
    await queue.purge("delayed", undefined, { requestId: new Uint8Array(16).fill(255) });
  }
  assertEquals([new Set(ids).size, ids.slice(0, 3)], [3, ids.slice(3)]);
});
