/** Message headers: trace context, timestamp and state machine name. */
import { assertEquals } from "@std/assert";
import {
  decodeMachineName,
  decodeTimestamp,
  decodeTraceParent,
  encodeMachineName,
  encodeTimestamp,
  encodeTraceParent,
  MAX_HEADERS_BYTES,
} from "../../packraft/mod.ts";

const PARENT = { traceId: "0123456789abcdef0123456789abcdef", spanId: "fedcba9876543210" };

Deno.test("headers can carry both a trace parent and a timestamp", () => {
  const stamp = { timeMs: 1_700_000_000_000, passedMs: 3 };
  const both = Uint8Array.of(...encodeTimestamp(stamp), ...encodeTraceParent(PARENT));
  assertEquals(decodeTraceParent(both), PARENT);
  assertEquals(decodeTimestamp(both), stamp);
  assertEquals(decodeTraceParent(encodeTimestamp(stamp)), undefined);
});

Deno.test("a truncated or undersized trace header is ignored", () => {
  const whole = encodeTraceParent(PARENT);
  for (let length = 0; length < whole.length; length++) {
    assertEquals(decodeTraceParent(whole.subarray(0, length)), undefined);
  }
  assertEquals(decodeTraceParent(Uint8Array.of(2, 3, ...whole.subarray(2))), undefined);
});

Deno.test("the state machine name is encoded as specified and found among other headers", () => {
  const machine = encodeMachineName("counter");
  assertEquals(machine.toHex(), "0308" + "07636f756e746572");
  const parent = { traceId: "ab".repeat(16), spanId: "cd".repeat(8) };
  const trace = encodeTraceParent(parent);
  const longest = Uint8Array.of(...encodeMachineName("é".repeat(32)), ...trace);
  assertEquals([decodeMachineName(longest), decodeTraceParent(longest)], ["é".repeat(32), parent]);
  assertEquals(longest.length <= MAX_HEADERS_BYTES, true);
  assertEquals([decodeMachineName(trace), decodeMachineName(machine.subarray(0, 5))], [undefined, undefined]);
});

Deno.test("a timestamp's optional fields end with its header", () => {
  for (
    const more of [{ uncertaintyMs: 2 ** 40 }, { isResumed: true }, { uncertaintyMs: 1, isResumed: true }]
  ) {
    const stamp = { timeMs: 1_700_000_000_000, passedMs: 3, ...more };
    const both = Uint8Array.of(...encodeTimestamp(stamp), ...encodeTimestamp({ timeMs: 1, passedMs: 1 }));
    assertEquals(decodeTimestamp(both), stamp);
  }
});
