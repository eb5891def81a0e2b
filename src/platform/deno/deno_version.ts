/**
 * Refuses the versions of Deno on which a node is known to fail (decision 0053).
 *
 * @module
 */
import { DraftyError } from "../../../packraft/drafty_error.ts";

const OLDEST = { major: 2, minor: 8 };
/** Its `close()` leaves a socket open that is being read. A node could get rid of no stranger. */
const KEEPS_SOCKETS = "2.8.3";

/** This Deno cannot run drafty. */
export class DenoVersionError extends DraftyError {
  override readonly name = "DenoVersionError";
  override readonly code = "outdatedDeno";
  override readonly fault = "operator";
  readonly version: string;

  constructor(version: string, problem: string) {
    super(`Deno ${version} ${problem}; upgrade Deno`);
    this.version = version;
  }
}

/** Call this first: an old Deno panics at what a node asks of it, and nobody can catch that. */
export function requireDenoVersion(version: string = Deno.version.deno): void {
  const [release = ""] = version.split(/[-+]/);
  const [major = 0, minor = 0] = release.split(".").map(Number);
  if (major < OLDEST.major || (major === OLDEST.major && minor < OLDEST.minor)) {
    throw new DenoVersionError(version, `is too old: drafty needs ${OLDEST.major}.${OLDEST.minor} or later`);
  }
  if (release === KEEPS_SOCKETS) {
    throw new DenoVersionError(version, "cannot close connections, which 2.9.0 has mended");
  }
}
