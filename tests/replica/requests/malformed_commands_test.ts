/** A node stops at a committed command that it cannot decode, so no request may be able to log one. */
import { assertEquals } from "@std/assert";
import { type ClientRequest, MAX_KEY_BYTES, MAX_VALUE_BYTES, QUEUE_DATABASE } from "../../../packraft/mod.ts";
import { parseCommand } from "../../../src/kv/mod.ts";
import fc from "../../support/fast_check.ts";
import { SAMPLE_COMMANDS } from "../../support/kv/sample_commands.ts";
import { atomic, decodeResult, mutation } from "../../support/kv/store_commands.ts";
import { Fixture } from "../../support/replica/fixture.ts";

const SESSION = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };

/** Sends a request to a new leader, and applies whatever it logs. Throws if that stops the leader. */
function commit(request: ClientRequest): { readonly isLogged: boolean; readonly leader: Fixture } {
  const leader = new Fixture([1, 2, 3]);
  leader.leadSettled();
  leader.sendRequest("write", request);
  const { lastLogIndex } = leader.replica.view();
  leader.acknowledge(lastLogIndex);
  assertEquals(leader.replica.store.lastApplied, lastLogIndex);
  return { isLogged: lastLogIndex > 1, leader };
}

// The HTTP APIs, writes that a follower forwards and embedded clients all reach the leader as a SubmitRequest.
const submit = (command: Uint8Array) => commit({ type: "SubmitRequest", ...SESSION, command });

Deno.test("the leader logs no command that is cut short, too long or unknown", () => {
  const samples = [...SAMPLE_COMMANDS.values()];
  const damaged = samples.flatMap((command) => [command.subarray(0, -1), Uint8Array.of(...command, 0)]);
  for (const command of [new Uint8Array(), Uint8Array.of(0), Uint8Array.of(0, 200), ...damaged]) {
    const { isLogged, leader } = submit(command);
    assertEquals([isLogged, leader.outcome("write")], [false, "badRequest notDone"], command.toHex());
  }
});

Deno.test("no change to a command stops the leader", async () => {
  const change = fc.record({ at: fc.nat(40), byte: fc.oneof(fc.nat(8), fc.nat(255)) });
  await fc.assert(
    fc.property(fc.constantFrom(...SAMPLE_COMMANDS.values()), change, (sample, { at, byte }) => {
      const command = sample.with(at % sample.length, byte);
      const { isLogged } = submit(command);
      if (command[0] === 0 && parseCommand(command) === undefined) assertEquals(isLogged, false);
    }),
  );
});

Deno.test("the leader can decode every put and delete that it encodes", () => {
  // The lengths at which a length prefix grows, and the limits.
  for (const keyBytes of [1, 127, 128, MAX_KEY_BYTES]) {
    const key = new Uint8Array(keyBytes);
    assertEquals(commit({ type: "DeleteRequest", ...SESSION, key }).isLogged, true);
    for (const valueBytes of [0, 127, 128, 16_383, 16_384, MAX_VALUE_BYTES]) {
      const entry = { key, value: new Uint8Array(valueBytes) };
      assertEquals(commit({ type: "PutRequest", ...SESSION, ...entry }).isLogged, true);
      commit({ type: "PutManyRequest", ...SESSION, entries: [entry, entry] });
    }
  }
});

Deno.test("a command that decodes and is rejected as invalid does not stop the leader", () => {
  const { isLogged, leader } = submit(atomic([mutation("set", "k")], { database: QUEUE_DATABASE }));
  const [response] = leader.responses.get("write") ?? [];
  const rejection = response?.type === "SubmitResponse" && decodeResult(response.result).rejection;
  assertEquals([isLogged, rejection], [true, "invalidCommand"]);
});
