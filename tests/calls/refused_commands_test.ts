/** Queue calls that are refused at first: by an older node, or behind due jobs. */
import { assertEquals, assertRejects } from "@std/assert";
import { type ClientRequest, STORE_COMMANDS } from "../../packraft/mod.ts";
import { createQueueCalls } from "../../src/calls/mod.ts";
import { FailedPreconditionError, ForbiddenError, RequestError, RpcCalls } from "../../src/client/mod.ts";
import { DUE_JOBS } from "../../src/kv/results.ts";
import { unknownCommand } from "../../src/replica/requests/responses.ts";
import { createRejection } from "../../src/service/requests/mod.ts";
import { virtualTest } from "../support/client/virtual_store.ts";
import { FakeNode } from "../support/service/fake_node.ts";

const UNKNOWN = unknownCommand("drafty", new Uint8Array());
const NOT_YET = { type: "SubmitResponse", index: 1, result: DUE_JOBS } as const;

virtualTest("only the reason of an error says that the nodes are too old", async (client, _, store) => {
  const call = () => client.queue().tenant("a").pause();
  store.intercept = () => UNKNOWN;
  await assertRejects(call, FailedPreconditionError, "upgrade the nodes");
  store.intercept = () => createRejection("forbidden", 'permission denied: app can only access "app/"');
  await assertRejects(call, ForbiddenError);
  store.intercept = undefined;
  await call();
});

Deno.test("a follower's own callers are told to upgrade an older leader, unless their command is invalid", async () => {
  const node = new FakeNode();
  node.write = (_identity, _request, _limits, onOutcome) =>
    onOutcome(UNKNOWN as Parameters<typeof onOutcome>[0], false);
  const service = node.createService();
  const queue = createQueueCalls(service, "", "jobs");
  await assertRejects(() => queue.purge("any"), FailedPreconditionError, "upgrade the nodes");
  await assertRejects(() => service.command("grantLease", { ttlMs: 0 }), RequestError);
});

/** Refuses the first `count` purges, as unordered ones are while due jobs move. Calls `onPurge` for each. */
function refusePurges(count: number, onPurge: (clientId: string) => void) {
  return (request: ClientRequest) => {
    if (request.type !== "SubmitRequest" || request.command[1] !== STORE_COMMANDS.purge.number) return;
    onPurge(request.clientId.toHex());
    return count-- > 0 ? NOT_YET : undefined;
  };
}

virtualTest("a repeated purge follows the same new request ids on each call", async (_, host, store) => {
  const queue = createQueueCalls(new RpcCalls(host.rpc, host), "", "jobs");
  const ids: string[] = [];
  for (let call = 0; call < 2; call++) {
    store.intercept = refusePurges(2, (id) => ids.push(id));
    await queue.purge("delayed", undefined, { requestId: new Uint8Array(16).fill(255) });
  }
  assertEquals([new Set(ids).size, ids.slice(0, 3)], [3, ids.slice(3)]);
});
