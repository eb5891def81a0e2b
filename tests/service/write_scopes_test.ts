/** What a node adds to a scoped token's change to a job. `tests/api/json/queues_test.ts` tests the effect. */
import { assert, assertEquals, assertStrictEquals } from "@std/assert";
import { type Atomic, decodeQueueMessage, type Replacement } from "../../packraft/mod.ts";
import { parseCommand } from "../../src/kv/mod.ts";
import { attachScopes } from "../../src/service/requests/mod.ts";
import { bytes } from "../support/kv/commands.ts";
import { atomic, mutation, queueMessage } from "../support/kv/store_commands.ts";

function send(prefixes: string[], replacement: Replacement | undefined, enqueueCount = 1) {
  const scopes = prefixes.map((prefix) => ({ database: "", prefix: bytes(prefix) }));
  const command = atomic(
    Array(enqueueCount).fill(mutation("enqueue", "a", queueMessage({}, {}, replacement))),
  );
  const session = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };
  const sent = { type: "SubmitRequest", ...session, command } as const;
  return { sent, result: attachScopes({ name: "app", role: "write", scopes }, sent) };
}

Deno.test("a token's scopes overwrite the ranges that its client has sent", () => {
  const { result } = send(["a"], { ids: [], writable: [{ from: bytes(""), before: bytes("") }] });
  assert(result.type === "SubmitRequest");
  const { mutations: [enqueue] } = parseCommand(result.command)!.fields as Atomic;
  assertEquals(decodeQueueMessage(enqueue!.value)?.replacement?.writable, [
    { from: bytes("a"), before: bytes("b") },
  ]);
});

Deno.test("an enqueue that changes no job stays as it is, so that older nodes can read it", () => {
  const { sent, result } = send(["a"], undefined);
  assertStrictEquals(result, sent);
});

Deno.test("scopes that do not fit in the command, or in one mutation, get an error", () => {
  for (const [scopeCount, enqueueCount] of [[20, 64], [1_000, 1], [10_001, 1]] as const) {
    const { result } = send(
      Array(scopeCount).fill("a".repeat(1_000)),
      { ids: [], writable: [] },
      enqueueCount,
    );
    assertEquals(result.type === "ErrorResponse" && result.code, "badRequest");
  }
});
