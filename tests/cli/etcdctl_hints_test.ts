import { assertEquals } from "@std/assert";
import { goldenFile } from "../support/golden.ts";
import { run } from "../support/cli/capture.ts";
import expected from "./testdata/etcdctl_hints.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("etcdctl commands and options are rejected with their drafty equivalents", async () => {
  const lines = {
    auth: "auth enable",
    lease: "lease grant 10",
    prefix: "get --prefix a",
    endpoints: "get a --endpoints=127.0.0.1:9001",
    leadingEndpoints: "--endpoints 127.0.0.1:9001 get a",
    format: "get a -w json",
    revision: "watch a --rev 3",
    previous: "watch a --prev-kv",
    point: "watch a --at 3",
    renewal: "lease keep-alive 7",
    backup: "snapshot save backup.db",
  };
  for (const [name, line] of Object.entries(lines)) {
    const { exitCode, err } = await run(...line.split(" "));
    assertEquals(exitCode, 2, line);
    golden(name, err);
  }
});

Deno.test("-w, which is flock's option for the wait, leads to --max-wait in lock and elect", async () => {
  for (const line of ["lock -w 5 backup -- true", "elect backup -w 5 -- true", "lock -w 5 backup true"]) {
    const { exitCode, err } = await run(...line.split(" "));
    assertEquals([exitCode, err], [2, "drafty: unknown option -w; use --max-wait\n"], line);
  }
});
