/** What counts as a secret where a path should be. */
import { assertEquals } from "@std/assert";
import { isSecret } from "../../src/config/secrets.ts";
import { HOME } from "../platform/deno/certificates.ts";

Deno.test("a private key is a secret in each of its forms, and a long path that begins like one is none", () => {
  const body = HOME.key.replaceAll(/-----.*-----/g, "").trim();
  assertEquals([HOME.key, body, btoa(HOME.key)].map(isSecret), [true, true, true]);
  const paths = [
    "MEDIA/projects/customer_database/production/drafty/node_data_files/1",
    "MEDIA/projects/customers/database/production/drafty/nodes/data/files",
  ];
  assertEquals(paths.map(isSecret), [false, false]);
});
