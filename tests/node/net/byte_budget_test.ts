import { assertEquals } from "@std/assert";
import { ByteRoom, RoomPart } from "../../../src/node/net/byte_budget.ts";

Deno.test("whoever fills a part leaves others their own bytes, and all comes back", () => {
  const room = new ByteRoom(1_000, { soon() {} });
  const part = new RoomPart(room, 100, 10);
  const [greedy, modest] = [{}, {}];
  const releases = [part.hold(greedy, 10), part.hold(greedy, 100), part.hold(modest, 10)];
  assertEquals([releases.includes(undefined), room.bytes, part.isNearlyFull], [false, 100, true]);
  assertEquals([part.hold(greedy, 1), part.hold(modest, 1)], [undefined, undefined]);
  for (const release of releases) release?.();
  assertEquals([room.bytes, part.isNearlyFull], [0, false]);
  part.hold(modest, 10);
  assertEquals(room.bytes, 0);
});
