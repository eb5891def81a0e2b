import { assertEquals } from "@std/assert";
import cli from "../../docs/reference/cli.md" with { type: "text" };
import configuration from "../../docs/reference/configuration.md" with { type: "text" };
import { generateCliReference, generateConfigurationReference } from "../../tools/reference.ts";

Deno.test("the generated reference pages are up to date", async () => {
  assertEquals(cli, await generateCliReference(), "run deno task gen reference");
  assertEquals(configuration, generateConfigurationReference(), "run deno task gen reference");
});
