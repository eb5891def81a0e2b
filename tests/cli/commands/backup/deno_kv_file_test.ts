import { assertEquals, assertRejects } from "@std/assert";
import { denoKvPairs } from "../../../../src/cli/commands/backup/deno_kv_file.ts";
import { UsageError } from "../../../../src/cli/errors.ts";
import { IoError } from "../../../../src/cli/terminal/io.ts";
import { permitted } from "../../capture.ts";

const { isAllowed, named } = await permitted("read", "write");

/** The pairs that an import finds in a file that Deno KV has written. */
async function pairsAfter(fill: (kv: Deno.Kv) => Promise<void>) {
  const folder = Deno.makeTempDirSync({ prefix: "drafty-test-" });
  try {
    {
      using kv = await Deno.openKv(`${folder}/old.sqlite`);
      await fill(kv);
    }
    return await Array.fromAsync(denoKvPairs(`${folder}/old.sqlite`));
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}

Deno.test({
  name: named("a key of Deno KV keeps its bytes, also with the other NaN that a calculation can give"),
  ignore: !isAllowed,
  async fn() {
    const negative = new DataView(Uint8Array.fromHex("fff8000000000000").buffer).getFloat64(0);
    const pairs = await pairsAfter(async (kv) => {
      await kv.set([negative], 1);
      await kv.set([NaN], 2);
    });
    assertEquals(pairs.map(({ key }) => key.toHex()), ["210007ffffffffffff", "21fff8000000000000"]);
  },
});

Deno.test({
  name: named("a value that only Deno can read does not end the import of its file"),
  ignore: !isAllowed,
  async fn() {
    const pairs = await pairsAfter(async (kv) => {
      await kv.set(["a"], { error: new DOMException("too late") });
      await kv.set(["b"], 1);
    });
    assertEquals(pairs.map(({ value }) => value.encoding), ["v8", "v8"]);
    assertEquals(new TextDecoder().decode(pairs[0]?.value.value).includes("too late"), true);
  },
});

Deno.test({
  name: named("a corrupt SQLite file is invalid input, and a missing one is an I/O error"),
  ignore: !isAllowed,
  async fn() {
    const path = Deno.makeTempFileSync();
    try {
      Deno.writeTextFileSync(path, "SQLite format 3\0".padEnd(4096, "x"));
      await assertRejects(() => denoKvPairs(path).next(), UsageError);
    } finally {
      Deno.removeSync(path);
    }
    await assertRejects(() => denoKvPairs(path).next(), IoError);
  },
});
