/**
 * The release version.
 *
 * @module
 */

/** drafty's semantic version. A test keeps it equal to the one in `deno.json`. */
export const VERSION = "0.6.0";
