/** What headers say of the trace that a message belongs to, and that nonsense says nothing. */
import { assertEquals } from "@std/assert";
import {
  encodeMachineName,
  encodeTimeStamp,
  encodeTraceParent,
  machineNameIn,
  MAX_HEADERS_BYTES,
  timeStampIn,
  traceParentIn,
} from "../../packraft/mod.ts";

const PARENT = { traceId: "0123456789abcdef0123456789abcdef", spanId: "fedcba9876543210" };

Deno.test("headers tell a trace and a time beside each other", () => {
  const stamp = { timeMs: 1_700_000_000_000, passedMs: 3 };
  const both = Uint8Array.of(...encodeTimeStamp(stamp), ...encodeTraceParent(PARENT));
  assertEquals(traceParentIn(both), PARENT);
  assertEquals(timeStampIn(both), stamp);
  assertEquals(traceParentIn(encodeTimeStamp(stamp)), undefined);
});

Deno.test("headers that are too short, or that say less than a trace takes, tell none", () => {
  const whole = encodeTraceParent(PARENT);
  for (let length = 0; length < whole.length; length++) {
    assertEquals(traceParentIn(whole.subarray(0, length)), undefined);
  }
  assertEquals(traceParentIn(Uint8Array.of(2, 3, ...whole.subarray(2))), undefined);
});

Deno.test("the name of a state machine is found among other headers, and its bytes are as specified", () => {
  const machine = encodeMachineName("counter");
  assertEquals(machine.toHex(), "0308" + "07636f756e746572");
  const parent = { traceId: "ab".repeat(16), spanId: "cd".repeat(8) };
  const trace = encodeTraceParent(parent);
  const longest = Uint8Array.of(...encodeMachineName("é".repeat(32)), ...trace);
  assertEquals([machineNameIn(longest), traceParentIn(longest)], ["é".repeat(32), parent]);
  assertEquals(longest.length <= MAX_HEADERS_BYTES, true);
  assertEquals([machineNameIn(trace), machineNameIn(machine.subarray(0, 5))], [undefined, undefined]);
});
