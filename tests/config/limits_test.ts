import { assertEquals } from "@std/assert";
import { LIMIT_SETTINGS } from "../../src/config/limits.ts";
import { tidyTest } from "../tidy/source_files.ts";

tidyTest("docs/operating/security.md has every limit, with its default", () => {
  const text = Deno.readTextFileSync(new URL("../../docs/operating/security.md", import.meta.url));
  const rows = text.matchAll(/^\| `([a-z_]+)` +\| (\d+) +\|/gm).map(([, key, usual]) => [key, Number(usual)]);
  assertEquals(
    Object.fromEntries(rows),
    Object.fromEntries(Object.entries(LIMIT_SETTINGS).map(([key, { defaultValue: usual }]) => [key, usual])),
  );
});
