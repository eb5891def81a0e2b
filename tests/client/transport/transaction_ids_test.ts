import { assertEquals } from "@std/assert";
import { numberOfId, TransactionIds } from "../../../src/client/transport/connection.ts";

Deno.test("a transaction id is its number in base 36, also where a digit more begins", () => {
  const ids = new TransactionIds();
  for (const first of [1, 36 ** 3 - 700, 2 ** 32 - 700, 36 ** 9 - 700]) {
    for (let number = first; number < first + 1_400; number++) {
      const id = ids.idOf(number);
      assertEquals([id, numberOfId(id)], [number.toString(36), number]);
    }
  }
});
