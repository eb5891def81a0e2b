/**
 * `deno task spec [NAME...]`: model-checks the rejoin protocol. Naming checks also prints their traces.
 *
 * @module
 */
import { programProblem } from "../../support/registration.ts";
import { CHECKS } from "./checks.ts";
import { PROGRAMS, runCheck } from "./spin.ts";

const names = CHECKS.map(({ name }) => name);
if (Deno.args.some((name) => !names.includes(name))) {
  console.error(
    `Usage: deno task spec [NAME...]\nExample: deno task spec return\n\nChecks:\n  ${names.join("\n  ")}`,
  );
  Deno.exit(Deno.args.includes("--help") ? 0 : 2);
}
const problem = programProblem(...PROGRAMS);
if (problem !== undefined) {
  console.error(`the model check ${problem}; on Debian, run: apt-get install ${PROGRAMS.join(" ")}`);
  Deno.exit(2);
}

const isAll = Deno.args.length === 0;
const checks = CHECKS.filter(({ name }) => isAll || Deno.args.includes(name));
for (const [at, check] of checks.entries()) {
  const startMs = performance.now();
  await Deno.stdout.write(new TextEncoder().encode(`[${at + 1}/${checks.length}] ${check.name} ... `));
  const { found, stateCount, trace } = await runCheck(check);
  const isExpected = found === check.finds;
  const stepCount = trace.filter((line) => !line.startsWith(" ")).length - 1;
  const outcome = found === undefined
    ? `nothing found in all ${stateCount.toLocaleString("en-US")} states`
    : `${trace.at(-1)}, in ${stepCount} steps`;
  const seconds = Math.round((performance.now() - startMs) / 1_000);
  console.log(`${isExpected ? "as expected" : "FAILED"}, ${outcome} (${seconds} s)`);
  if (!isExpected || !isAll) { for (const line of trace) console.log(`    ${line}`); }
  if (!isExpected) Deno.exitCode = 1;
}
