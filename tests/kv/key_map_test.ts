import { assertEquals } from "@std/assert";
import { keyHash } from "../../src/kv/engine/key_index.ts";
import { KeyMap } from "../../src/kv/atomic.ts";
import { bytes } from "../support/kv/commands.ts";

function collidingKeys(): [Uint8Array, Uint8Array] {
  const numbers = new Map<number, number>();
  for (let number = 0;; number++) {
    const key = bytes(`key ${number}`);
    const hash = keyHash(0, key, 0, key.length);
    if (numbers.has(hash)) return [bytes(`key ${numbers.get(hash)}`), key];
    numbers.set(hash, number);
  }
}

Deno.test("KeyMap distinguishes colliding keys, so nodes with different hash seeds do not diverge", () => {
  const [a, b] = collidingKeys();
  const map = new KeyMap<number>(0);
  const both = () => [map.get(a), map.get(b)];
  assertEquals(both(), [undefined, undefined]);
  map.set(a, 1);
  assertEquals(both(), [1, undefined]);
  map.set(b, 2);
  assertEquals(both(), [1, 2]);
  map.set(b.slice(), 3);
  assertEquals(both(), [1, 3]);
});
