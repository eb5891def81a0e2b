/**
 * Creates the directories for data and private keys. A user often runs `drafty dev --data .drafty` or
 * `drafty init` inside a project, where `git add -A` would otherwise commit their contents.
 *
 * @module
 */

/** Creates a directory that only its owner can read, and that git ignores. Does nothing if it exists. */
export function createPrivateDirectory(path: string): void {
  if (exists(path)) return;
  Deno.mkdirSync(path, { recursive: true, mode: 0o700 });
  Deno.writeTextFileSync(
    `${path}/.gitignore`,
    "# Created by drafty, to keep data and keys out of git.\n*\n",
    { createNew: true, mode: 0o600 },
  );
}

function exists(path: string): boolean {
  try {
    Deno.lstatSync(path);
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}
