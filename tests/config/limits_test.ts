import { assertEquals } from "@std/assert";
import { LIMIT_RANGES } from "../../src/config/limits.ts";
import { tidyTest } from "../support/source_files.ts";

tidyTest("docs/operating/security.md has every limit", () => {
  const text = Deno.readTextFileSync(new URL("../../docs/operating/security.md", import.meta.url));
  assertEquals(Object.keys(LIMIT_RANGES).filter((key) => !text.includes(`| \`${key}\``)), []);
});
