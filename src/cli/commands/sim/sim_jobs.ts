/**
 * `drafty sim --jobs`: shares the seeds of a campaign among several processes of this program.
 *
 * They are processes and not threads, because a program that is built into one file has no module that a thread could
 * begin with. Each runs long enough for its code to become fast, and ends with this process: a signal from the terminal
 * reaches all of them, and a process that is left alone ends when it cannot report its next seed.
 *
 * @module
 */
import type { Outcome } from "../../../sim/campaign.ts";
import { linesOf } from "../../terminal/lines.ts";
import { killAll } from "../lock/process_tree.ts";
import { selfCommand } from "../../self.ts";
import { argumentsOfRun, type SimOptions } from "./sim_options.ts";
import { beforeSignalsEnd } from "../serve/stop_signals.ts";

/** Runs the seeds, and calls `ended` for each: in order within each share, and among them as they come. */
export async function runShared(options: SimOptions, ended: (outcome: Outcome) => void): Promise<void> {
  const children = sharesOf(options).map((args) => {
    const { program, args: all } = selfCommand(args);
    return new Deno.Command(program, { args: [...all], stdin: "null", stdout: "piped" }).spawn();
  });
  const end = () => killAll(children.map(({ pid }) => pid), "SIGKILL");
  using _ending = beforeSignalsEnd(end);
  try {
    await Promise.all(children.map((child) => follow(child, ended)));
  } finally {
    end();
  }
}

/** The arguments of each process: seeds that follow each other. */
function sharesOf(options: SimOptions): string[][] {
  const { firstSeed, seeds, jobs } = options;
  const common = ["sim", "--each", ...argumentsOfRun(options)];
  return Array.from({ length: jobs }, (_, job) => {
    const [from, upTo] = [job, job + 1].map((place) => Math.floor(place * seeds / jobs)) as [number, number];
    return [...common, "--seed", `${firstSeed + from}`, "--seeds", `${upTo - from}`];
  });
}

async function follow(child: Deno.ChildProcess, ended: (outcome: Outcome) => void): Promise<void> {
  for await (const line of linesOf(child.stdout)) ended(JSON.parse(line));
  const { code, signal } = await child.status;
  // 1 says that a seed failed, and that has been told.
  if (code > 1) throw new Error(`a process of this campaign ended with ${signal ?? `exit code ${code}`}`);
}
