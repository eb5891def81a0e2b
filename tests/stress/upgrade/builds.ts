/**
 * The builds of an upgrade: the releases, from the git history, and the working tree.
 *
 * @module
 */
import { fileURLToPath, pathToFileURL } from "node:url";
import * as currentLibrary from "../../../src/client/public.ts";
import { VERSION } from "../../../src/version.ts";
import { RELEASES } from "../../fixtures/released.ts";
import { writeBundle, writeBundleConfig } from "../../support/processes/program.ts";
import { draftyCommand } from "../../support/processes/supervised_node.ts";
import { programProblem } from "../../support/registration.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

export interface CliResult {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** One version's program and client library. */
export class Build {
  constructor(
    readonly version: string,
    readonly program: string,
    readonly library: typeof currentLibrary,
  ) {}

  async tryRun(...args: string[]): Promise<CliResult> {
    const { code, stdout, stderr } = await draftyCommand(args, this.program, ["--allow-all"]).output();
    const decoder = new TextDecoder();
    return { code, out: decoder.decode(stdout), err: decoder.decode(stderr) };
  }

  /** Runs a command that must succeed, and returns its standard output. */
  async run(...args: string[]): Promise<string> {
    const { code, out, err } = await this.tryRun(...args);
    if (code !== 0) throw new Error(`drafty ${this.version} ${args.join(" ")}: exit ${code}: ${out}${err}`);
    return out;
  }
}

/** Why the releases cannot be built here, if so. */
export function findHistoryProblem(): string | undefined {
  const problem = programProblem("git", "tar");
  if (problem !== undefined) return problem;
  const missing = Object.values(RELEASES).find(({ commit }) =>
    !new Deno.Command("git", { args: ["cat-file", "-e", `${commit}^{commit}`], cwd: ROOT }).outputSync()
      .success
  );
  return missing && `needs commit ${missing.commit.slice(0, 8)}; run git fetch --unshallow`;
}

/** Extracts the source code of one of the `RELEASES` into a new folder in `folder`, and returns its path. */
export async function extractRelease(version: string, folder: string): Promise<string> {
  const source = `${folder}/${version}`;
  Deno.mkdirSync(source);
  await runTool(ROOT, "git", "archive", "--output", `${source}.tar`, RELEASES[version]!.commit);
  await runTool(source, "tar", "-xf", `${source}.tar`);
  return source;
}

/** Builds one of the `RELEASES` in `folder`. */
export async function buildRelease(version: string, folder: string): Promise<Build> {
  const source = await extractRelease(version, folder);
  const [program, library] = [`${source}-drafty.js`, `${source}-client.js`];
  await runTool(source, Deno.execPath(), "task", "build", program);
  await runTool(source, Deno.execPath(), "bundle", "--output", library, "src/client/public.ts");
  await writeBundleConfig(folder);
  return new Build(version, program, await import(pathToFileURL(library).href));
}

/** Builds the working tree in `folder`. */
export async function buildCurrent(folder: string): Promise<Build> {
  const program = `${folder}/drafty-current.js`;
  await writeBundle(program);
  await writeBundleConfig(folder);
  return new Build(VERSION, program, currentLibrary);
}

async function runTool(cwd: string, program: string, ...args: string[]): Promise<void> {
  const { success, stderr } = await new Deno.Command(program, { args, cwd }).output();
  if (!success) throw new Error(`${program} ${args.join(" ")}: ${new TextDecoder().decode(stderr)}`);
}
