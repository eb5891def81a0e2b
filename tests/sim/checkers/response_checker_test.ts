import { assertThrows } from "@std/assert";
import { AnswerWatch } from "../../../src/sim/checkers/response_checker.ts";
import { Violation } from "../../../src/sim/checkers/violation.ts";
import { command } from "../../raft/messages.ts";
import { appendRequest } from "../../replica/options.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/response_checker.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const ENTRIES = appendRequest({ term: 1, entries: [command(1, 1)] });

function owingEntries(): AnswerWatch {
  const watch = new AnswerWatch();
  watch.isApplyingFirst = true;
  watch.received(2, ENTRIES);
  watch.end(1);
  return watch;
}

Deno.test("AnswerWatch lets entries wait for their answer only while a backlog comes first", () => {
  const watch = owingEntries();
  watch.isApplyingFirst = false;
  golden("missing-response", assertThrows(() => watch.end(1), Violation).message);
});

Deno.test("AnswerWatch lets no heartbeat wait behind a backlog, even between entries", () => {
  const watch = owingEntries();
  watch.received(2, appendRequest({ term: 1, readRound: 1 }));
  watch.received(2, ENTRIES);
  golden("missing-response", assertThrows(() => watch.end(1), Violation).message);
});
