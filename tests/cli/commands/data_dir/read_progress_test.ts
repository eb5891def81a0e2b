import { fileURLToPath } from "node:url";
import { assertEquals } from "@std/assert";
import { showReading } from "../../../../src/cli/commands/data_dir/read_progress.ts";
import { permitted } from "../../capture.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/read_progress.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("read");

Deno.test({
  name: named("showReading() tells a person how much was read, and leaves nothing behind"),
  ignore: !isAllowed,
  fn() {
    const path = fileURLToPath(new URL(import.meta.url));
    const read = (isColourful: boolean) => {
      let shown = "";
      const io = { isColourful, err: (text: string) => void (shown += text) };
      const later = showReading(io, (files) => {
        const file = files.openRead(path);
        file.read(0, new Uint8Array(100));
        return () => {
          file.read(100, new Uint8Array(50));
          file.close();
        };
      }, 0);
      later(); // what is read while lines are printed is not shown between them
      return shown;
    };
    golden("progress", JSON.stringify(read(true)));
    assertEquals(read(false), "");
  },
});
