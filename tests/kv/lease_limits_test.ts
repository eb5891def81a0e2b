import { assertEquals } from "@std/assert";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { slowTest } from "../support/slow.ts";
import { decodeResult, encodeStoreCommand } from "../support/kv/store_commands.ts";

slowTest(
  "one token gets three quarters of the leases and admins keep a reserve, also after a restore",
  () => {
    const machine = new KeyValueMachine();
    let index = 0;
    const apply = (name: string, command: Uint8Array) => {
      const principal = { name, isAdmin: name === "operator" };
      return decodeResult(
        machine.apply(command, { index: ++index, digest: 0, timeMs: 0, elapsedMs: 0, principal }),
      );
    };
    const grant = encodeStoreCommand("grantLease", { ttlMs: 1_000 });
    const grantAll = (name: string) => {
      let count = 0;
      while (apply(name, grant).status === "done") count++;
      return count;
    };
    assertEquals(grantAll("guest"), 196_608);
    machine.restore([...machine.snapshot()], index);
    assertEquals(apply("guest", grant).rejection, "tooManyLeases");
    apply("guest", encodeStoreCommand("revokeLease", { lease: 1 }));
    assertEquals(["guest", "shop", "operator"].map(grantAll), [1, 49_152, 16_384]);
  },
);
