import { assert, assertEquals, assertRejects } from "@std/assert";
import { ClientError, createClient, PermissionError } from "../../src/client/mod.ts";
import { FakeTime } from "../support/client/fake_time.ts";

Deno.test("an error names the method that the application called, and its stack leads there", async () => {
  const platform = new FakeTime();
  platform.connect = () => Promise.reject(new PermissionError("denied"));
  await using client = createClient("node", { platform });
  const calls: Record<string, () => Promise<unknown>> = {
    "get": () => client.get("k"),
    "put": () => client.put("k", "v", { ifAbsent: true }),
    "update": () => client.update("k", () => 1),
    "commit": () => client.atomic().delete("k").commit(),
    "list": () => client.list().toArray(),
    "watch": () => client.watch().ready,
    "observe": () => client.observe("boss").next(),
    "elect": () => client.elect("boss", () => {}),
    "queue.enqueue": () => client.queue().enqueue(1),
    "queue.listen": () => client.queue().listen(() => {}),
    "queue.list": () => client.queue().list("ready").next(),
    "history.enable": () => client.history.enable(),
    "stateMachine.submit": () => client.stateMachine.submit("c"),
    "stateMachine.query": () => client.stateMachine.query("q"),
    "stateMachine.queryStream": () => client.stateMachine.queryStream("q").next(),
    "stateMachine.subscribe": () => client.stateMachine.subscribe("q").next(),
    "cluster.members": () => client.cluster.members(),
  };
  for (const [name, call] of Object.entries(calls)) {
    const { operation, message, detail } = await assertRejects(call, ClientError);
    assertEquals([operation, message, detail], [name, `${name}(): denied`, "denied"]);
  }
  const loadProfile = async () => await client.get("k");
  assert((await assertRejects(loadProfile, ClientError)).stack?.includes("loadProfile"));
});
