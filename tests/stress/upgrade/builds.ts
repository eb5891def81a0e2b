/**
 * The two builds of an upgrade: the last release, from the git history, and the working tree.
 *
 * @module
 */
import { fileURLToPath, pathToFileURL } from "node:url";
import * as currentLibrary from "../../../src/client/public.ts";
import { VERSION } from "../../../src/version.ts";
import { RELEASES } from "../../fixtures/released.ts";
import { writeBundle } from "../../support/processes/program.ts";
import { draftyCommand } from "../../support/processes/supervised_node.ts";
import { programProblem } from "../../support/registration.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const [LAST_VERSION, { commit: LAST_COMMIT }] = Object.entries(RELEASES).at(-1)!;

export interface CliResult {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** One version's program and client library. */
export class Build {
  constructor(readonly version: string, readonly program: string, readonly library: typeof currentLibrary) {}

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

/** Why the last release cannot be built here, if so. */
export function findHistoryProblem(): string | undefined {
  const hasCommit = () =>
    new Deno.Command("git", { args: ["cat-file", "-e", `${LAST_COMMIT}^{commit}`], cwd: ROOT }).outputSync()
      .success;
  return programProblem("git", "tar") ??
    (hasCommit() ? undefined : `needs commit ${LAST_COMMIT.slice(0, 8)}; run git fetch --unshallow`);
}

/** Builds both versions in `folder`. */
export async function buildBoth(folder: string): Promise<{ old: Build; current: Build }> {
  const source = `${folder}/${LAST_VERSION}`;
  Deno.mkdirSync(source);
  await runTool(ROOT, "git", "archive", "--output", `${source}.tar`, LAST_COMMIT);
  await runTool(source, "tar", "-xf", `${source}.tar`);
  await runTool(source, Deno.execPath(), "task", "build", `${folder}/drafty-old.js`);
  await runTool(source, Deno.execPath(), "bundle", "--output", `${folder}/client.js`, "src/client/public.ts");
  await writeBundle(`${folder}/drafty-current.js`);
  const oldLibrary = await import(pathToFileURL(`${folder}/client.js`).href);
  return {
    old: new Build(LAST_VERSION, `${folder}/drafty-old.js`, oldLibrary),
    current: new Build(VERSION, `${folder}/drafty-current.js`, currentLibrary),
  };
}

async function runTool(cwd: string, program: string, ...args: string[]): Promise<void> {
  const { success, stderr } = await new Deno.Command(program, { args, cwd }).output();
  if (!success) throw new Error(`${program} ${args.join(" ")}: ${new TextDecoder().decode(stderr)}`);
}
