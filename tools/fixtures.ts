/**
 * `deno task gen fixtures`: records this version's disk and wire formats in `tests/fixtures` for compatibility
 * tests. Fails once the version is released, because a regenerated fixture would hide format changes.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { VERSION } from "../src/version.ts";
import { updateFixture } from "../tests/fixtures/update.ts";

const heading = `## ${VERSION} — unreleased`;
if (!Deno.readTextFileSync(new URL("../CHANGELOG.md", import.meta.url)).split("\n").includes(heading)) {
  console.error(
    `CHANGELOG.md has no heading "${heading}", and a released version's fixture must not change; ` +
      "start the next version (docs/internals/releasing.md)",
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
