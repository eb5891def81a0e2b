import { assertEquals, assertNotMatch } from "@std/assert";
import { DraftyError } from "../../packraft/mod.ts";
import {
  CommandError,
  EXIT_CODE_BY_ERROR,
  EXIT_CODES,
  formatErrorReport,
  toErrorReport,
  UsageError,
} from "../../src/cli/errors.ts";
import { nodeAdvice } from "../../src/cli/hints.ts";
import { IoError } from "../../src/cli/terminal/io.ts";
import { NoLeaderError, OutcomeUnknownError, RejectedError, RequestError } from "../../src/client/mod.ts";
import { ConfigError } from "../../src/config/mod.ts";
import { RemovedError, UnknownNodeError } from "../../src/node/mod.ts";
import { DivergedError } from "../../src/replica/mod.ts";
import {
  CorruptLogError,
  DataDirectoryError,
  IdentityError,
  StorageIoError,
} from "../../src/storage/errors.ts";
import { FileSystemError } from "../../src/storage/file_system.ts";
import { permitted } from "../support/cli/capture.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/errors.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("read");

const DAMAGE = { path: "data/2/log-1.pack", offset: 700, index: 9, problem: "bad checksum" };
const DISPUTED = new DivergedError({ kind: "disputed", by: [2], index: 9 });

Deno.test("the CLI appends a hint to errors from lower layers", () => {
  const cases: [DraftyError, exitCode: number][] = [
    [new ConfigError("x.toml", "no such file", { code: "noConfiguration" }), 3],
    [new ConfigError("x.toml", "is not a uid", { field: "cluster.expected_uid" }), 3],
    [new UnknownNodeError(4, "there is no node 4"), 3],
    [new CorruptLogError(DAMAGE, "data/2", 2), 5],
    [new DataDirectoryError("data/2", "does not exist", "unfinishedRecovery"), 4],
    [new DataDirectoryError("data/2", "lost durable state", "lostDurableState"), 4],
    [new DataDirectoryError("data/2", "was readmitted elsewhere", "supersededDirectory"), 4],
    [new StorageIoError(new FileSystemError("io", "sync", "data/2/log", "EIO")), 6],
    [
      new StorageIoError(new FileSystemError("noSpace", "create", "data/2/log", "ENOSPC")),
      6,
    ],
    [new StorageIoError(new FileSystemError("noDescriptor", "open", "data/2", "EMFILE")), 6],
    [new IdentityError("duplicate node id 2", "duplicateNodeId"), 7],
    [new DivergedError({ kind: "diverged", node: 2, index: 9 }), 5],
    [DISPUTED, 5],
    [new DivergedError({ kind: "contradicted", leader: 2, index: 9 }), 5],
    [new RemovedError(4, 17, "data/4"), 7],
    [new RequestError("node 2 is already a member", "alreadyMember"), 2],
    [new RejectedError("value is not a u64", "notU64"), 1],
  ];
  const hints = cases.map(([error, exitCode]) => {
    const exit = toErrorReport(error);
    assertEquals([exit.exitCode, exit.code], [exitCode, error.code]);
    assertEquals(exit.message.startsWith(`${error.message}; `), true, exit.message);
    const hint = exit.message.slice(`${error.message}; `.length);
    assertEquals(error.message.includes(hint), false, hint);
    return `${error.code}: ${hint}`;
  });
  golden("hints", hints);
});

Deno.test("no destructive step is suggested when it is unknown which replica diverged", () => {
  assertNotMatch(toErrorReport(DISPUTED).message, /empty|delete|remove|away|--rejoin|--new-cluster/);
  golden("disputed", toErrorReport(DISPUTED).message);
});

Deno.test("the JSON error of a failed request includes its outcome", () => {
  const shown = (error: Error) => JSON.parse(formatErrorReport(toErrorReport(error), true));
  assertEquals(shown(new NoLeaderError("no leader after 5 s")), {
    error: "no leader after 5 s; run drafty explain for details",
    code: "noLeader",
    exit_code: 8,
    outcome: "not_done",
  });
  assertEquals(shown(new OutcomeUnknownError("timed out")).outcome, "unknown");
});

Deno.test("CLI errors have a code and get no additional hint", () => {
  const errors = [
    new UsageError("missing argument"),
    new CommandError("badConfiguration", "path contains a space"),
    new IoError("cannot read x", "gone", "check the path"),
  ];
  assertEquals(errors.map(({ fault }) => fault), ["caller", "operator", "machine"]);
  assertEquals(errors.map(toErrorReport), [
    { exitCode: 2, code: "badUsage", message: "missing argument" },
    { exitCode: 3, code: "badConfiguration", message: "path contains a space" },
    { exitCode: 6, code: "ioFailed", message: "cannot read x: gone; check the path" },
  ]);
});

Deno.test("an unexpected error is reported as internal, on one line without a stack trace", () => {
  class UnknownError extends DraftyError {
    override readonly code = "toString"; // must not match Object.prototype in the code table
    override readonly fault = "program";
  }
  for (const error of [new Error("a\n  b"), new UnknownError("a b")]) {
    const { message, ...fields } = toErrorReport(error);
    assertEquals(fields, { exitCode: EXIT_CODES.internal, code: "internal" });
    golden("internal", message);
  }
});

Deno.test("the address mismatch hint offers both fixes", () => {
  const addresses = { listenAddress: "h:1:2", registeredAddress: "h:3:4", suggestedAddress: "h:3:4" };
  golden("address-mismatch", nodeAdvice({ code: "addressMismatch", node: 2, ...addresses }) ?? "");
});

Deno.test({
  name: named("docs/reference/errors.md lists every error code with its exit code"),
  ignore: !isAllowed,
  fn() {
    const text = Deno.readTextFileSync(new URL("../../docs/reference/errors.md", import.meta.url));
    const section = text.split(/^## /m).find((part) => part.startsWith("Error codes")) ?? "";
    const documented = [...section.matchAll(/^\| (\d+) +\| `(\w+)` /gm)]
      .map(([, exitCode, code]) => [code, Number(exitCode)]);
    const known = Object.entries(EXIT_CODE_BY_ERROR).map(([code, exit]) => [code, EXIT_CODES[exit]]);
    assertEquals(documented.sort(), known.sort());
  },
});

Deno.test("control characters in error messages are escaped", () => {
  const { message } = toErrorReport(new UsageError("line 1 is \x1b]0;é\x07\u009b\r; give \\xNN"));
  assertEquals(message, "line 1 is \\x1b]0;é\\x07\\xc2\\x9b\\r; give \\xNN");
});
