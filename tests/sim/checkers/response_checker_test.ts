import { assertThrows } from "@std/assert";
import { AnswerWatch } from "../../../src/sim/checkers/response_checker.ts";
import { Violation } from "../../../src/sim/checkers/violation.ts";
import { command } from "../../raft/messages.ts";
import { appendRequest } from "../../replica/options.ts";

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
  assertThrows(() => watch.end(1), Violation, "AppendEntriesRequest of node 2");
});

Deno.test("AnswerWatch lets no heartbeat wait behind a backlog, even between entries", () => {
  const watch = owingEntries();
  watch.received(2, appendRequest({ term: 1, readRound: 1 }));
  watch.received(2, ENTRIES);
  assertThrows(() => watch.end(1), Violation, "AppendEntriesRequest of node 2");
});
