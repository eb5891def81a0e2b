import { fileURLToPath } from "node:url";
import { assertEquals } from "@std/assert";
import { withReadProgress } from "../../../../src/cli/commands/data_dir/read_progress.ts";
import { permitted } from "../../../support/cli/capture.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/read_progress.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("read");

Deno.test({
  name: named("withReadProgress() shows the bytes read on a terminal and then clears the line"),
  ignore: !isAllowed,
  fn() {
    const path = fileURLToPath(new URL(import.meta.url));
    const read = (useColour: boolean) => {
      let shown = "";
      const io = { useColour, err: (text: string) => void (shown += text) };
      const later = withReadProgress(io, (files) => {
        const file = files.openRead(path);
        file.read(0, new Uint8Array(100));
        return () => {
          file.read(100, new Uint8Array(50));
          file.close();
        };
      }, 0);
      later(); // later reads must not interleave progress with the output
      return shown;
    };
    golden("progress", JSON.stringify(read(true)));
    assertEquals(read(false), "");
  },
});
