/** The small configurations of the rejoin specification. `deno task spec` runs them all. */
import { assertEquals } from "@std/assert";
import { programProblem, testOnProcesses } from "../../support/registration.ts";
import { CHECKS } from "./checks.ts";
import { PROGRAMS, runCheck } from "./spin.ts";

const problem = programProblem(...PROGRAMS);

for (const check of CHECKS.filter(({ isQuick }) => isQuick)) {
  testOnProcesses(
    `model check ${check.name} finds ${check.finds ? `a ${check.finds}` : "no violation"}`,
    async () => {
      const { found, trace } = await runCheck(check);
      assertEquals(found, check.finds, [`deno task spec ${check.name}`, ...trace].join("\n"));
    },
    problem,
  );
}
