/**
 * `deno task fixtures`: keeps what this version writes and says in `tests/fixtures`, for all later ones to read. Run it
 * for the commit that is released, and never again for that version.
 *
 * @module
 */
import { VERSION } from "../src/version.ts";
import { makeFixture } from "../tests/fixtures/fixture.ts";

const path = new URL(`../tests/fixtures/${VERSION}`, import.meta.url).pathname;
await Deno.remove(path, { recursive: true }).catch((error) => {
  if (!(error instanceof Deno.errors.NotFound)) throw error;
});
await makeFixture(path);
console.log(`tests/fixtures/${VERSION} holds what drafty ${VERSION} writes and says`);
