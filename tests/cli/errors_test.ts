import { assertEquals, assertNotMatch } from "@std/assert";
import { DraftyError } from "../../packraft/mod.ts";
import { CommandError, endOfError, ENDS, EXIT_CODES, sentenceOf, UsageError } from "../../src/cli/errors.ts";
import { adviceOf } from "../../src/cli/hints.ts";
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
import { permitted } from "./capture.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/errors.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("read");

const DAMAGE = { path: "data/2/log-1.pack", offset: 700, index: 9, problem: "bad checksum" };
const DISPUTED = new DivergedError({ kind: "disputed", by: [2], index: 9 });

Deno.test("an error of a lower layer says what is wrong, and the command line adds what to do", () => {
  const cases: [DraftyError, exitCode: number][] = [
    [new ConfigError("x.toml", "no such file", { code: "noConfiguration" }), 3],
    [new ConfigError("x.toml", "is not a uid", { field: "cluster.expected_uid" }), 3],
    [new UnknownNodeError(4, "there is no node 4"), 3],
    [new CorruptLogError(DAMAGE, "data/2", 2), 5],
    [new DataDirectoryError("data/2", "is not there", "unfinishedRecovery"), 4],
    [new DataDirectoryError("data/2", "lacks promises", "forgottenPromises"), 4],
    [new StorageIoError(new FileSystemError("io", "sync", "data/2/log", "EIO")), 6],
    [
      new StorageIoError(new FileSystemError("noSpace", "create", "data/2/log", "ENOSPC")),
      6,
    ],
    [new StorageIoError(new FileSystemError("noDescriptor", "open", "data/2", "EMFILE")), 6],
    [new IdentityError("node 2 runs elsewhere too", "runsElsewhere"), 7],
    [new DivergedError({ kind: "diverged", node: 2, index: 9 }), 5],
    [DISPUTED, 5],
    [new DivergedError({ kind: "contradicted", leader: 2, index: 9 }), 5],
    [new RemovedError(4, 17, "data/4"), 7],
    [new RequestError("node 2 is a member already", "alreadyMember"), 2],
    [new RejectedError("that is no 64-bit number", "notU64"), 1],
  ];
  const hints = cases.map(([error, exitCode]) => {
    const end = endOfError(error);
    assertEquals([end.exitCode, end.code], [exitCode, error.code]);
    assertEquals(end.message.startsWith(`${error.message}; `), true, end.message);
    const hint = end.message.slice(`${error.message}; `.length);
    assertEquals(error.message.includes(hint), false, hint);
    return `${error.code}: ${hint}`;
  });
  golden("hints", hints);
});

Deno.test("where nobody knows which state is wrong, no hint gives one of them up", () => {
  assertNotMatch(endOfError(DISPUTED).message, /empty|delete|remove|away|--rejoin|--new-cluster/);
  golden("disputed", endOfError(DISPUTED).message);
});

Deno.test("a request that failed says to programs whether it may have changed something", () => {
  const shown = (error: Error) => JSON.parse(sentenceOf(endOfError(error), true));
  assertEquals(shown(new NoLeaderError("no leader after 5 s")), {
    error: "no leader after 5 s",
    code: "noLeader",
    exit_code: 8,
    outcome: "not_done",
  });
  assertEquals(shown(new OutcomeUnknownError("who knows")).outcome, "unknown");
});

Deno.test("an error of the command line has a code too, and gets no second hint", () => {
  const errors = [
    new UsageError("say more"),
    new CommandError("badConfiguration", "a blank in a path"),
    new IoError("cannot read x", "gone", "name another"),
  ];
  assertEquals(errors.map(({ fault }) => fault), ["caller", "operator", "machine"]);
  assertEquals(errors.map(endOfError), [
    { exitCode: 2, code: "badUsage", message: "say more" },
    { exitCode: 3, code: "badConfiguration", message: "a blank in a path" },
    { exitCode: 6, code: "ioFailed", message: "cannot read x: gone; name another" },
  ]);
});

Deno.test("an error that nobody has thought of is a bug, with one line and no stack", () => {
  class Unheard extends DraftyError {
    override readonly code = "toString"; // what every object has is no code either
    override readonly fault = "program";
  }
  for (const error of [new Error("a\n  b"), new Unheard("a\n  b")]) {
    const { message, ...fields } = endOfError(error);
    assertEquals(fields, { exitCode: EXIT_CODES.internal, code: "internal" });
    golden("internal", message);
  }
});

Deno.test("who runs a node that listens elsewhere is told both ways out", () => {
  const addresses = { listensAt: "h:1:2", knownAt: "h:3:4", instead: "h:3:4" };
  golden("address-mismatch", adviceOf({ code: "foundElsewhere", node: 2, ...addresses }) ?? "");
});

Deno.test({
  name: named("docs/operations.md has every code of an error, with what a command ends with"),
  ignore: !isAllowed,
  fn() {
    const text = Deno.readTextFileSync(new URL("../../docs/operations.md", import.meta.url));
    const section = text.split(/^## /m).find((part) => part.startsWith("Error codes")) ?? "";
    const documented = [...section.matchAll(/^\| (\d+) +\| (.+?) +\|$/gm)].flatMap((
      [, exitCode, codes = ""],
    ) => codes.split(", ").map((code) => [code.replaceAll("`", ""), Number(exitCode)]));
    const known = Object.entries(ENDS).map(([code, end]) => [code, EXIT_CODES[end]]);
    assertEquals(documented.sort(), known.sort());
  },
});

Deno.test("an error that quotes a file or stored data cannot steer the terminal", () => {
  const { message } = endOfError(new UsageError("line 1 is \x1b]0;é\x07\u009b\r; give \\xNN"));
  assertEquals(message, "line 1 is \\x1b]0;é\\x07\\xc2\\x9b\\r; give \\xNN");
});
