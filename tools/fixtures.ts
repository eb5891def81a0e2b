/**
 * `deno task fixtures`: keeps what this version writes and says in `tests/fixtures`, for all later ones to read. It
 * refuses once the changelog has a date for the version: a new fixture would hide what has changed since the release.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { VERSION } from "../src/version.ts";
import { makeFixture } from "../tests/fixtures/fixture.ts";

const heading = `## ${VERSION} — unreleased`;
if (!Deno.readTextFileSync(new URL("../CHANGELOG.md", import.meta.url)).split("\n").includes(heading)) {
  console.error(
    `CHANGELOG.md has no heading "${heading}", and the fixture of a released version must stay as it is; ` +
      "begin the next version (docs/releasing.md)",
  );
  Deno.exit(1);
}
const path = fileURLToPath(new URL(`../tests/fixtures/${VERSION}`, import.meta.url));
await Deno.remove(path, { recursive: true }).catch((error) => {
  if (!(error instanceof Deno.errors.NotFound)) throw error;
});
await makeFixture(path);
console.log(`tests/fixtures/${VERSION} holds what drafty ${VERSION} writes and says`);
