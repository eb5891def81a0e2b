import { assert, assertEquals, assertMatch } from "@std/assert";
import { processProblem, testOnProcesses } from "../../support/registration.ts";

async function actionlint(...args: string[]): Promise<void> {
  const cwd = new URL("../../../.github/workflows/", import.meta.url);
  const { success, stdout, stderr } = await new Deno.Command("actionlint", { args, cwd }).output();
  assert(success, await new Blob([stdout, stderr]).text());
}

testOnProcesses(
  "the GitHub workflows pass actionlint",
  () => actionlint("ci.yml", "nightly.yml", "playground.yml", "release.yml"),
  processProblem ?? await actionlint("-version").then(() => undefined, () => "needs actionlint"),
);

testOnProcesses(
  "each nightly target reports a failure with a command that repeats its fresh seed",
  async () => {
    const cwd = new URL("../../../", import.meta.url);
    const workflow = await Deno.readTextFile(new URL(".github/workflows/nightly.yml", cwd));
    const bin = await Deno.makeTempDir();
    const env = { PATH: `${bin}:${Deno.env.get("PATH")}`, GITHUB_STEP_SUMMARY: "" };
    const explore = async (...args: string[]) => {
      const { code, stdout } = await new Deno.Command("bash", { args: [".ci/explore", ...args], cwd, env })
        .output();
      assertEquals(code, 1);
      return new TextDecoder().decode(stdout);
    };
    try {
      await Deno.writeTextFile(
        `${bin}/deno`,
        '#!/bin/sh\necho "ran $DRAFTY_PROPERTY_SEED$DRAFTY_GRAPH_SEED $*"; exit 1',
        {
          mode: 0o755,
        },
      );
      const seeds = new Set<string>();
      for (const target of /target: \[(.*)\]/.exec(workflow)![1]!.split(", ")) {
        const output = await explore(target);
        const seed = /to reproduce: .* (\d+)\n$/.exec(output)![1]!;
        assertMatch(output, new RegExp(`^ran .*\\b${seed}\\b`, "m"));
        assertEquals(await explore(target, seed), output);
        seeds.add(seed);
      }
      assert(seeds.size > 1);
    } finally {
      await Deno.remove(bin, { recursive: true });
    }
  },
);
