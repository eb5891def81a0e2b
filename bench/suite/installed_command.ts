/**
 * The `drafty` command as npm installs it, with its own launcher and chunks.
 *
 * @module
 */
import { buildTarballs } from "../../tools/npm_package.ts";
import { run, type Settings } from "./measurement.ts";

/** Packs this checkout and installs it in a new project. Resolves to the command's path. */
export async function installCommand({ folder }: Settings): Promise<string> {
  const project = Deno.makeTempDirSync({ dir: folder });
  const flags = ["--prefix", project, "--prefer-offline", "--no-audit", "--no-fund"];
  await run("npm", ["install", ...flags, ...await buildTarballs(project)]);
  return `${project}/node_modules/.bin/drafty`;
}
