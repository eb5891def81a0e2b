import { assertEquals } from "@std/assert";
import { momentOf } from "../../../../src/cli/commands/backup/export_action.ts";

Deno.test("an export names one version only if all of it has that version", () => {
  assertEquals(momentOf(["07", "07"]), "as of version 07");
  assertEquals(momentOf(["07", "08", "09"]), "each database as of a version of its own, from 07 to 09");
});
