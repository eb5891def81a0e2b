import { momentOf } from "../../../../src/cli/commands/backup/export_action.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/export_action.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("an export names one version only if all of it has that version", () => {
  golden("one-version", momentOf(["07", "07"]));
  golden("several-versions", momentOf(["07", "08", "09"]));
});
