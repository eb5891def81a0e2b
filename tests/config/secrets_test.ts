/** Detection of secrets given where a path is expected. */
import { assertEquals } from "@std/assert";
import { isSecret } from "../../src/config/secrets.ts";
import { TRUSTED_CA } from "../support/certificates.ts";

Deno.test("isSecret() recognizes a private key in every encoding, but not a similar-looking path", () => {
  const body = TRUSTED_CA.key.replaceAll(/-----.*-----/g, "").trim();
  assertEquals([TRUSTED_CA.key, body, btoa(TRUSTED_CA.key)].map(isSecret), [true, true, true]);
  const paths = [
    "MEDIA/projects/customer_database/production/drafty/node_data_files/1",
    "MEDIA/projects/customers/database/production/drafty/nodes/data/files",
  ];
  assertEquals(paths.map(isSecret), [false, false]);
});
