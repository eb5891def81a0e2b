/**
 * `deno task gen fixtures`: records this version's disk and wire formats in `tests/fixtures` for compatibility
 * tests. Fails once the version is released, because a regenerated fixture would hide format changes.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { VERSION } from "../src/version.ts";
import { RELEASES } from "../tests/fixtures/released.ts";
import { updateFixture } from "../tests/fixtures/update.ts";

if (VERSION in RELEASES) {
  console.error(
    `${VERSION} is released, so its fixture must not change; start the next version (docs/internals/maintaining.md)`,
  );
  Deno.exit(1);
}
const path = fileURLToPath(new URL(`../tests/fixtures/${VERSION}`, import.meta.url));
const reason = await updateFixture(path);
if (reason === undefined) {
  console.log(
    `updated tests/fixtures/${VERSION}, but kept its recordings of live nodes; delete it to replace them`,
  );
} else {
  console.log(`recorded all of tests/fixtures/${VERSION}, because ${reason}`);
}
