/**
 * The syntax of paths. drafty separates their parts with slashes, which Windows accepts too, so a path from
 * outside is converted where it enters. `node:path` is not used, because loading it takes longer than most
 * commands.
 *
 * @module
 */

/** Turns `C:\data\1` into `C:/data/1` on Windows. Elsewhere, a backslash is an ordinary character. */
export function withSlashes(path: string, os: string = Deno.build.os): string {
  return os === "windows" ? path.replaceAll("\\", "/") : path;
}

export function isAbsolutePath(path: string, os: string = Deno.build.os): boolean {
  return os === "windows" ? /^([a-z]:)?[\\/]/i.test(path) : path.startsWith("/");
}

/** The directory of a file with its trailing slash, or "" for a bare name. */
export function directoryPrefix(path: string, os: string = Deno.build.os): string {
  return withSlashes(path, os).replace(/[^/]*$/, "");
}
