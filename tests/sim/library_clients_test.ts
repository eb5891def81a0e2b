/** The client library in simulated worlds: what it retries, follows and claims is judged like everything else there. */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import type { Packet } from "../../packraft/mod.ts";
import type { SettingsOverride } from "../../src/sim/settings.ts";
import type { ClientBug } from "../../src/sim/library_platform.ts";
import { runWithLibrary } from "../../src/sim/library_run.ts";

/** Enough for some calls to end without anybody knowing whether they were done. */
const SEEDS = { from: 6, upTo: 13 };
/** Few keys and much trouble, so that a retry meets others' writes. */
const BUSY: SettingsOverride = {
  clients: 4,
  keys: 1,
  thinkMs: 40,
  safetyMs: 15_000,
  network: { loss: 0.1 },
  faults: { kill: 30, partition: 20, newState: 30 },
};

Deno.test("what programs with the client library see can be explained, whatever happens to the cluster", async () => {
  let [done, unknown] = [0, 0];
  for (let seed = SEEDS.from; seed <= SEEDS.upTo; seed++) {
    const run = await runWithLibrary({ seed, override: BUSY });
    assertEquals(run.failure, undefined, `seed ${seed}`);
    done += run.operations.ok;
    unknown += run.operations.unknown;
  }
  assert(done > 250 && unknown > 0, `${done} calls done, ${unknown} of unknown outcome`);
});

Deno.test("a run with the client library is the same again", async () => {
  const options = { seed: 3, override: BUSY };
  assertEquals(await runWithLibrary(options), await runWithLibrary(options));
});

/** Short enough for a history that cannot be explained to be found out. */
const BRIEF: SettingsOverride = {
  ...BUSY,
  clients: 3,
  keys: 2,
  safetyMs: 2_500,
  thinkMs: 80,
  faults: { kill: 60, newState: 60 },
};

let count = 0;
const BUGS: Readonly<Record<string, ClientBug>> = {
  "sends a write again as another one": {
    request: (packet): Packet => {
      if (packet.family !== "request" || packet.message.type !== "PutRequest") return packet;
      const clientId = new Uint8Array(16).fill(255);
      new DataView(clientId.buffer).setUint32(0, ++count);
      return { ...packet, message: { ...packet.message, clientId, sequence: 1, answeredUpTo: 0 } };
    },
  },
  "sends puts that travel together with the value of the first": {
    request: (packet): Packet => {
      if (packet.family !== "request" || packet.message.type !== "PutManyRequest") return packet;
      const pairs = packet.message.pairs.map((pair, _, [first = pair]) => ({ ...pair, value: first.value }));
      return { ...packet, message: { ...packet.message, pairs } };
    },
  },
  "takes a redirect for the word that a write is done": {
    response: (packet, asked): Packet =>
      packet.family === "response" && packet.message.type === "RedirectResponse" && asked === "PutRequest"
        ? { ...packet, message: { type: "PutResponse", index: 1 } }
        : packet,
  },
};

for (const [what, bug] of Object.entries(BUGS)) {
  Deno.test(`it is noticed if the client ${what}`, async () => {
    const failures = [];
    for (let seed = 1; seed <= 40 && failures.length === 0; seed++) {
      const { failure } = await runWithLibrary({ seed, override: BRIEF }, bug);
      if (failure !== undefined) failures.push(failure);
    }
    assertNotEquals(failures, []);
  });
}

Deno.test("a program whose client met another cluster first is served when it starts anew", async () => {
  for (const seed of [1231000105, 1231000278]) {
    assertEquals((await runWithLibrary({ seed })).failure, undefined);
  }
});
