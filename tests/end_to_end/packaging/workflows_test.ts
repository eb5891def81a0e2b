import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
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

/** Runs `.ci/run` with only the basic utilities and `stubs` on the PATH. Each stub is a shell command. */
async function runCi(stubs: Record<string, string>, variables: Record<string, string> = {}) {
  const bin = await Deno.makeTempDir();
  try {
    for (const [name, command] of Object.entries({ npx: "true", unshare: "true", ...stubs })) {
      await Deno.writeTextFile(`${bin}/${name}`, `#!/bin/sh\n${command}`, { mode: 0o755 });
    }
    const script = `
      for name in bash cat dirname mkdir mktemp nice rm cp; do ln -s "$(command -v $name)" "$TMPDIR"; done
      PATH=$TMPDIR .ci/run 2>&1`;
    const cwd = new URL("../../../", import.meta.url);
    const env = { TMPDIR: bin, REQUIRE_VALIDATORS: "", ...variables };
    const { code, stdout } = await new Deno.Command("sh", { args: ["-c", script], cwd, env }).output();
    return { code, out: new TextDecoder().decode(stdout) };
  } finally {
    await Deno.remove(bin, { recursive: true });
  }
}

testOnProcesses(".ci/run passes without the optional programs, and lists them", async () => {
  const { code, out } = await runCi({ curl: "true" });
  assertEquals(code, 0, out);
  assertMatch(out, /missing: strace .* actionlint docker-compose kube-apiserver/);
  assertNotMatch(out, /curl/);
});

testOnProcesses("the CI workflow fails unless the validators are installed", async () => {
  const workflow = await Deno.readTextFile(new URL("../../../.github/workflows/ci.yml", import.meta.url));
  assertMatch(workflow, /setup-micromamba@.*sudo env [^\n]* REQUIRE_VALIDATORS=1 \.ci\/run/s);
  const required = { REQUIRE_VALIDATORS: "1" };
  assertEquals((await runCi({}, required)).code, 1);
  assertEquals((await runCi({ micromamba: "false" }, required)).code, 1);

  const install = `
    bin=$TMPDIR/drafty-ci-validators/bin
    mkdir -p "$bin"
    for name in actionlint docker-compose kube-apiserver kubeadm kubectl; do cp "$TMPDIR/npx" "$bin/$name"; done`;
  const { code, out } = await runCi({ micromamba: install }, required);
  assertEquals(code, 0, out);
  assertEquals((await runCi({ micromamba: install, unshare: "false" }, required)).code, 1);
});
