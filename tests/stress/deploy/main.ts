/**
 * `deno task stress deploy` runs the commands of `docs/operating/deployment.md` under real systemd and Docker Compose,
 * in containers that it creates and removes.
 *
 * @module
 */
import { assert } from "@std/assert";
import { createBundle } from "../../../tools/build.ts";
import { CHECKOUT, Sandbox } from "../../support/processes/sandbox.ts";
import { followComposeGuide } from "./compose.ts";
import { Lab, labProblem } from "./lab.ts";
import { followSystemdGuide } from "./systemd.ts";

const MAX_DIFFERENCE_MB = 10;
/** Anonymous memory. A node that had to fill Deno's cache exceeds it. */
const MAX_IDLE_MB = 70;

const problem = labProblem();
if (problem !== undefined) {
  console.log(`skipped: ${problem}`);
} else {
  await using sandbox = await Sandbox.create();
  await using lab = new Lab(sandbox);
  const interrupted = new Promise((_, reject) => {
    for (const signal of ["SIGINT", "SIGTERM"] as const) {
      Deno.addSignalListener(signal, () => reject(new Error(`stopped by ${signal}`)));
    }
  });
  await Promise.race([followGuide(lab), interrupted]);
}

async function followGuide(lab: Lab): Promise<void> {
  await lab.prepare();
  const writer = await createBundle(`${CHECKOUT}tests/stress/deploy/writer.ts`);
  await Deno.writeTextFile(`${lab.sandbox.directory}/local/writer.js`, writer);
  const workstation = await lab.startWorkstation();
  const hostMb = Math.max(...await followSystemdGuide(lab, workstation));
  const containerMb = Math.max(...await followComposeGuide(lab, workstation));
  const memory = `idle anonymous memory is ${hostMb} MB on a host, and ${containerMb} MB in a container`;
  assert(hostMb <= MAX_IDLE_MB && containerMb <= hostMb + MAX_DIFFERENCE_MB, memory);
  console.log(`passed: ${memory}`);
}
