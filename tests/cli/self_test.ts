import { assertEquals } from "@std/assert";
import EMBEDDING_GUIDE from "../../docs/guides/embedding.md" with { type: "text" };
import { buildSelfCommand, COMPILE_HINTS_FLAG, V8_FLAGS } from "../../src/cli/self.ts";
import { TESTED_DENO } from "../../src/platform/deno_version.ts";

const PERMISSIONS = [
  "--allow-env=DRAFTY_TLS_CA,DRAFTY_TLS_CERT,DRAFTY_TLS_KEY,DRAFTY_TOKEN,DRAFTY_TOKEN_FILE",
  "--allow-net",
  "--allow-read",
  "--allow-write",
  "--allow-sys=statfs,systemMemoryInfo",
];

Deno.test("buildSelfCommand() runs a compiled binary directly", () => {
  const runtime = {
    isCompiled: true,
    execPath: "/opt/drafty",
    mainModule: "file:///tmp/deno-compile/mod.js",
  };
  assertEquals(buildSelfCommand(["--node", "1"], runtime), { program: "/opt/drafty", args: ["--node", "1"] });
});

Deno.test("buildSelfCommand() runs source or a bundle with Deno and a node's permissions", () => {
  for (const mainModule of ["file:///src/mod.ts", "file:///opt/drafty.js", "https://example.org/mod.ts"]) {
    assertEquals(
      buildSelfCommand(["--node", "1"], { isCompiled: false, execPath: "/bin/deno", mainModule }),
      {
        program: "/bin/deno",
        args: ["run", "--quiet", "--no-prompt", ...PERMISSIONS, mainModule, "--node", "1"],
      },
    );
  }
});

Deno.test("buildSelfCommand() runs an extensionless script as JavaScript and ignores any nearby deno.json", () => {
  const runtime = { isCompiled: false, execPath: "/bin/deno", mainModule: "file:///opt/drafty" };
  assertEquals(buildSelfCommand([], runtime).args, [
    "run",
    "--quiet",
    "--no-prompt",
    ...PERMISSIONS,
    "--no-config",
    "--no-lock",
    V8_FLAGS,
    "--ext=js",
    ...Deno.version.deno === TESTED_DENO ? [COMPILE_HINTS_FLAG] : [],
    runtime.mainModule,
  ]);
});

Deno.test("the embedding guide gives the V8 flags that the executable has", () => {
  assertEquals(EMBEDDING_GUIDE.match(/--v8-flags=[^`]+/)?.[0], V8_FLAGS);
});
