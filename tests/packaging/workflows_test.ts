import { assert } from "@std/assert";
import { processProblem, testOnProcesses } from "../chaos/registration.ts";

async function actionlint(...args: string[]): Promise<void> {
  const cwd = new URL("../../.github/workflows/", import.meta.url);
  const { success, stdout, stderr } = await new Deno.Command("actionlint", { args, cwd }).output();
  assert(success, await new Blob([stdout, stderr]).text());
}

testOnProcesses(
  "the GitHub workflows pass actionlint",
  () => actionlint("ci.yml", "release.yml"),
  processProblem ?? await actionlint("-version").then(() => undefined, () => "needs actionlint"),
);
