/**
 * Refuses the versions of Deno on which a node is known to fail (docs/internals/decisions/runtime-versions.md).
 *
 * @module
 */
import { DraftyError } from "../../../packraft/drafty_error.ts";

/** Before it, `close()` does not end a write that waits. A node could not get rid of clients that never read. */
export const OLDEST_DENO = "2.9.5";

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

function rankOf(version: string): number {
  return version.split(".", 3).reduce((rank, part) => 1_000 * rank + Number.parseInt(part), 0);
}
