/** Following the docs in a clone neither commits a secret nor deletes the reader's files. */
import { assert, assertEquals } from "@std/assert";
import { testOnProcesses } from "../support/registration.ts";
import { ROOT, textFiles, tidyTest } from "../support/source_files.ts";

const SAVED_TOKEN = /drafty token (?:add|rotate) [^\n>`]*> *([\w./-]+)/g;
/** What `drafty cert`, `drafty token` and `drafty init` create by themselves. */
const GENERATED = ["tls/ca-1f.key", "certs/node-1.old-1f.key", "tokens.toml", "prod/admin/admin.token"];

tidyTest("Git ignores every key and token that a documented command creates", () => {
  const tokens = textFiles().filter(({ path }) => !path.startsWith("tests/"))
    .flatMap(({ text }) => [...text.matchAll(SAVED_TOKEN)].map(([, path = ""]) => path));
  assert(tokens.includes("shop.token"));
  // A pattern without a slash applies in every folder, and the reader may be in any of them.
  const patterns = Deno.readTextFileSync(new URL(".gitignore", ROOT)).split("\n")
    .filter((line) => /^[\w.*]+$/.test(line))
    .map((line) => new RegExp(`(^|/)${line.replaceAll(".", "\\.").replaceAll("*", "[^/]*")}$`));
  assertEquals(
    [...tokens, ...GENERATED].filter((path) => !patterns.some((pattern) => pattern.test(path))),
    [],
  );
});

testOnProcesses("a task that is given the reader's project rejects it, and leaves it alone", async () => {
  using cleanup = new DisposableStack();
  const project = cleanup.adopt(Deno.makeTempDirSync(), (path) => Deno.removeSync(path, { recursive: true }));
  const file = `${project}/main.js`;
  Deno.writeTextFileSync(file, "mine");
  const tasks = [
    { words: ["package", project], exitCode: 2 },
    { words: ["build", file], exitCode: 70 },
    { words: ["start", "playground", "--dir", project], exitCode: 2 },
  ];
  for (const { words, exitCode } of tasks) {
    const { code } = await new Deno.Command(Deno.execPath(), { args: ["task", ...words], cwd: ROOT })
      .output();
    assertEquals([code, Deno.readTextFileSync(file) === "mine"], [exitCode, true], words.join(" "));
  }
});
