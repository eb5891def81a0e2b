import { assertEquals, assertGreater, assertRejects } from "@std/assert";
import {
  readDenoKvEntries,
  readDenoKvMessages,
  readDenoKvVersion,
} from "../../../../src/cli/commands/backup/deno_kv_file.ts";
import { UsageError } from "../../../../src/cli/errors.ts";
import { IoError } from "../../../../src/cli/terminal/io.ts";
import { permitted } from "../../../support/cli/capture.ts";

const { isAllowed, named } = await permitted("read", "write");

/** Populates a real Deno KV file and returns the entries that an import reads from it. */
async function roundTrip(fill: (kv: Deno.Kv) => Promise<void>) {
  const folder = Deno.realPathSync(Deno.makeTempDirSync({ prefix: "drafty-test-" }));
  try {
    {
      using kv = await Deno.openKv(`${folder}/old.sqlite`);
      await fill(kv);
    }
    return await Array.fromAsync(readDenoKvEntries(`${folder}/old.sqlite`));
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}

Deno.test({
  name: named("Deno KV keys are imported byte for byte, including negative NaN"),
  ignore: !isAllowed,
  async fn() {
    const negative = new DataView(Uint8Array.fromHex("fff8000000000000").buffer).getFloat64(0);
    const entries = await roundTrip(async (kv) => {
      await kv.set([negative], 1);
      await kv.set([NaN], 2);
    });
    assertEquals(entries.map(({ key }) => key.toHex()), ["210007ffffffffffff", "21fff8000000000000"]);
  },
});

Deno.test({
  name: named("a value that only Deno can deserialize does not abort the import"),
  ignore: !isAllowed,
  async fn() {
    const entries = await roundTrip(async (kv) => {
      await kv.set(["a"], { error: new DOMException("too late") });
      await kv.set(["b"], 1);
    });
    assertEquals(entries.map(({ value }) => value.encoding), ["v8", "v8"]);
    assertEquals(new TextDecoder().decode(entries[0]?.value.value).includes("too late"), true);
  },
});

Deno.test({
  name: named("a file that is in use is read through a symbolic link to it or to its folder"),
  ignore: !isAllowed,
  async fn() {
    const folder = Deno.realPathSync(Deno.makeTempDirSync({ prefix: "drafty-test-" }));
    try {
      Deno.mkdirSync(`${folder}/release`);
      // While it is open, the writes are only in the WAL file, which is beside the link's target.
      using kv = await Deno.openKv(`${folder}/release/kv.db`);
      await kv.atomic().set(["a"], 1).enqueue("job", { delay: 60_000 }).commit();
      Deno.symlinkSync("release", `${folder}/current`);
      Deno.symlinkSync("release/kv.db", `${folder}/link.db`);
      for (const path of [`${folder}/current/kv.db`, `${folder}/link.db`]) {
        assertEquals((await Array.fromAsync(readDenoKvEntries(path))).length, 1);
        assertEquals((await Array.fromAsync(readDenoKvMessages(path))).length, 1);
        assertGreater(await readDenoKvVersion(path) ?? 0, 0);
      }
    } finally {
      Deno.removeSync(folder, { recursive: true });
    }
  },
});

Deno.test({
  name: named("a corrupt SQLite file is invalid input, and a missing one is an I/O error"),
  ignore: !isAllowed,
  async fn() {
    const path = Deno.makeTempFileSync();
    try {
      Deno.writeTextFileSync(path, "SQLite format 3\0".padEnd(4096, "x"));
      await assertRejects(() => readDenoKvEntries(path).next(), UsageError);
    } finally {
      Deno.removeSync(path);
    }
    await assertRejects(() => readDenoKvEntries(path).next(), IoError);
  },
});
