/**
 * Refuses the versions of Deno on which a node is known to fail (docs/internals/decisions/runtime-versions.md).
 *
 * @module
 */
import { DraftyError } from "../../../packraft/drafty_error.ts";

/** Before it, `close()` does not end a write that waits. A node could not get rid of clients that never read. */
export const OLDEST_DENO = "2.9.5";
/** The newest version that the code in `workarounds/` has been tested on. */
export const TESTED_DENO = "2.9.6";

/** This Deno cannot run drafty. */
export class DenoVersionError extends DraftyError {
  override readonly name = "DenoVersionError";
  override readonly code = "outdatedDeno";
  override readonly fault = "operator";
  readonly version: string;

  constructor(version: string) {
    super(`Deno ${version} is too old: drafty needs ${OLDEST_DENO} or later; upgrade Deno`);
    this.version = version;
  }
}

/** Call this first: an old Deno panics at what a node asks of it, and nobody can catch that. */
export function requireDenoVersion(version: string = Deno.version.deno): void {
  if (rankOf(version) < rankOf(OLDEST_DENO)) throw new DenoVersionError(version);
}

/** The warning to log at startup if this Deno is newer than the tested version. */
export function untestedDenoWarning(version: string = Deno.version.deno): string | undefined {
  if (rankOf(version) <= rankOf(TESTED_DENO)) return undefined;
  return `Deno ${version} is newer than the tested version, and drafty's TLS and HTTP limits rely on Deno internals; ` +
    `use Deno ${TESTED_DENO} in production`;
}

function rankOf(version: string): number {
  return version.split(".", 3).reduce((rank, part) => 1_000 * rank + Number.parseInt(part), 0);
}
