/** Session tables and buffers just below, at, just above and far above their limits. */
import { assertEquals } from "@std/assert";
import { ByteArena } from "../../packraft/mod.ts";
import { MAX_CLIENTS, MAX_RESULTS_PER_CLIENT, NO_RESULT, Sessions } from "../../src/state_machine/mod.ts";
import { slowTest } from "../support/slow.ts";

function clientIdOf(number: number): Uint8Array {
  const id = new Uint8Array(16);
  new DataView(id.buffer).setUint32(3, number);
  return id;
}

/** Applies or retries a write. Returns the index of its first execution, or the kind of rejection. */
function once(
  sessions: Sessions,
  client: number,
  sequence: number,
  index: number,
  acknowledgedUpTo = 0,
): number | string {
  const write = {
    clientId: clientIdOf(client),
    sequence,
    acknowledgedUpTo,
    digest: sequence,
  } as const;
  const result = sessions.once(write, () => ({ kind: "done", index, digest: sequence, result: NO_RESULT }));
  return result.kind === "done" ? result.index : result.kind;
}

for (const more of [-1, 0, 1, 2 * MAX_RESULTS_PER_CLIENT]) {
  const count = MAX_RESULTS_PER_CLIENT + more;
  Deno.test(`of a client's ${count} results, the last 1,024 are cached and the rest are stale`, () => {
    const sessions = new Sessions();
    for (let sequence = 1; sequence <= count; sequence++) once(sessions, 1, sequence, 10_000 + sequence);
    const evicted = Math.max(0, count - MAX_RESULTS_PER_CLIENT);
    const retried = Array.from({ length: count }, (_, at) => once(sessions, 1, at + 1, 0));
    assertEquals(retried, retried.map((_, at) => at < evicted ? "stale" : 10_001 + at));
  });
}

for (const more of [-1, 0, 1, MAX_CLIENTS / 2]) {
  const count = MAX_CLIENTS + more;
  slowTest(`of ${count} clients, the last 65,536 keep their sessions and results`, () => {
    const sessions = new Sessions();
    for (let client = 0; client < count; client++) once(sessions, client, 1, client + 1);
    assertEquals(sessions.clientCount, Math.min(count, MAX_CLIENTS));
    // Newest first. A retry refreshes an existing session and evicts no other.
    const wrong: number[] = [];
    for (let client = count - 1; client >= Math.max(0, count - MAX_CLIENTS); client--) {
      if (once(sessions, client, 1, 0) !== client + 1) wrong.push(client);
    }
    assertEquals(wrong, []);
    // An unknown client that acknowledges earlier results must have been evicted.
    if (count > MAX_CLIENTS) assertEquals(once(sessions, 0, 2, 0, 1), "stale");
  });
}

const KIB = 1024;

Deno.test("ByteArena copies never overlap at its size thresholds", () => {
  const sizes = [8 * KIB, 64 * KIB].flatMap((limit) => [limit - 1, limit, limit + 1, 0, 1, 2 * limit + 3]);
  const arena = new ByteArena();
  const copies = Array.from({ length: 40 }, () => sizes).flat().map((size, at) => (
    { at, size, copy: arena.copy(new Uint8Array(size).fill(at % 251)) }
  ));
  const isWrong = ({ at, size, copy }: typeof copies[number]) =>
    copy.length !== size || copy.some((byte) => byte !== at % 251);
  assertEquals(copies.filter(isWrong).map(({ at }) => at), []);
});
