/**
 * Runs one check of `rejoin.pml` with Spin.
 *
 * @module
 */
import type { Check } from "./checks.ts";

export const PROGRAMS = ["spin", "gcc"];
const MEMORY_LIMIT_MB = 4_000;

export interface Result {
  readonly found: Check["finds"];
  readonly stateCount: number;
  /** One line per step, with its effects indented below it, and finally the verdict. Empty if nothing was found. */
  readonly trace: readonly string[];
}

/** Throws if the search ends early without finding anything, for example at the memory limit. */
export async function runCheck(check: Check): Promise<Result> {
  const cwd = await Deno.makeTempDir({ prefix: "drafty-spec-" });
  const run = async (program: string, ...args: string[]) => {
    const { success, stdout, stderr } = await new Deno.Command(program, { args, cwd }).output();
    const text = await new Blob([stdout, stderr]).text();
    if (!success) throw new Error(`${check.name}: ${program} failed:\n${text}`);
    return text;
  };
  try {
    await Deno.copyFile(new URL("rejoin.pml", import.meta.url), `${cwd}/rejoin.pml`);
    await Deno.writeTextFile(`${cwd}/check.pml`, formatModel(check));
    await run("spin", "-a", "check.pml");
    // Breadth-first search gives short traces. Partial order reduction gains nothing, since all state is global.
    const search = check.finds === undefined || check.isDepthFirst ? "-DNOCOMP" : "-DBFS";
    const flags = [search, "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", `-DMEMLIM=${MEMORY_LIMIT_MB}`];
    await run("gcc", "-w", "-O1", ...flags, "-o", "pan", "pan.c");
    const report = await run(`${cwd}/pan`, "-E", "-n", "-w23", "-m100000");
    const stateCount = Number(/(\S+) states, stored/.exec(report)?.[1]);
    if (/errors: 0\b/.test(report) && !/not completed|too small|MEMLIM|out of memory/.test(report)) {
      return { found: undefined, stateCount, trace: [] };
    }
    const lines = report.includes("assertion violated")
      ? (await run(`${cwd}/pan`, "-r", "-S")).split("\n")
      : [];
    const trace = lines.slice(0, lines.findIndex((line) => /^(violated|reached): /.test(line)) + 1);
    const verdict = trace.at(-1);
    if (verdict === undefined) throw new Error(`${check.name}: the search did not finish:\n${report}`);
    return { found: verdict.startsWith("reached") ? "witness" : "violation", stateCount, trace };
  } finally {
    await Deno.remove(cwd, { recursive: true });
  }
}

function formatModel(check: Check): string {
  const definitions = [
    `TERMS ${check.terms}`,
    `ENTRIES ${check.entries}`,
    `DELAYED ${check.delayed}`,
    `FAULTS ${check.faults.join("; ") || "skip"}`,
    `FAULT_COUNT ${check.faults.length}`,
    `MAY_CAMPAIGN(i, term) (${check.candidates ?? "true"})`,
    `REMOVED ${check.removed?.join(" | ") ?? 0}`,
    ...(check.isFromBootstrap ? [] : ["STARTED"]),
    ...(check.finds === "witness" ? ["WITNESS"] : []),
  ];
  return `${definitions.map((line) => `#define ${line}\n`).join("")}#include "rejoin.pml"\n`;
}
