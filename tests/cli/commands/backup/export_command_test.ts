import { formatVersions } from "../../../../src/cli/commands/backup/export_command.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/export_command.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("an export reports a single version only if everything was read at that version", () => {
  golden("one-version", formatVersions(["07", "07"]));
  golden("several-versions", formatVersions(["07", "08", "09"]));
});
