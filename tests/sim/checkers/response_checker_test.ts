import { assertThrows } from "@std/assert";
import { ResponseChecker } from "../../../sim/checkers/response_checker.ts";
import { Violation } from "../../../sim/checkers/violation.ts";
import { command } from "../../support/raft/messages.ts";
import { appendRequest } from "../../support/replica/options.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/response_checker.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const ENTRIES = appendRequest({ term: 1, entries: [command(1, 1)] });

function withPendingAppend(): ResponseChecker {
  const checker = new ResponseChecker();
  checker.isApplyingFirst = true;
  checker.received(2, ENTRIES);
  checker.check(1);
  return checker;
}

Deno.test("ResponseChecker allows a deferred append response only while a backlog is being applied", () => {
  const checker = withPendingAppend();
  checker.isApplyingFirst = false;
  golden("missing-response", assertThrows(() => checker.check(1), Violation).message);
});

Deno.test("ResponseChecker never allows a deferred heartbeat response, even between appends", () => {
  const checker = withPendingAppend();
  checker.received(2, appendRequest({ term: 1, readRound: 1 }));
  checker.received(2, ENTRIES);
  golden("missing-response", assertThrows(() => checker.check(1), Violation).message);
});
