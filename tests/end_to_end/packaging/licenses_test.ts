/** Checks that the license notices are current, and that users receive them. */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { ASSETS } from "../../../src/api/dashboard/assets.ts";
import { createSite, LICENSES } from "../../../src/api/web/mod.ts";
import { generateLicenses } from "../../../tools/licenses.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { run } from "../../support/cli/capture.ts";

testOnProcesses("the notices match the bundles", async () => {
  assertEquals(LICENSES, await generateLicenses(), "run deno task gen licenses");
});

Deno.test("the notices cover direct, indirect and browser dependencies, but no test library", () => {
  for (const name of ["smol-toml", "asn1js", "preact", "uplot"]) assertStringIncludes(LICENSES, `\n${name} `);
  assertEquals(LICENSES.match(/fast-check|playwright/), null);
});

Deno.test("the CLI, the dashboard and the playground include the notices", async () => {
  assertEquals((await run("licenses")).out, LICENSES);
  // `drafty playground` adds its own files to the shared ones.
  for (const site of [ASSETS, createSite({})]) assertEquals(site.get("licenses.txt"), LICENSES);
});
