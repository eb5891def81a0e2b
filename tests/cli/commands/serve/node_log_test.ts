/** What a node logs for programs, and how much of it. */
import { assertEquals, assertThrows } from "@std/assert";
import { UsageError } from "../../../../src/cli/errors.ts";
import { nodeLogOf, Verbosity } from "../../../../src/cli/commands/serve/node_command.ts";
import { detailsOfEvent } from "../../../../src/observability/console/mod.ts";
import { TroubleLog } from "../../../../src/node/mod.ts";
import { lineLog } from "../../../../src/platform/deno/mod.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/node_log.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** A reader that takes everything at once. */
class Reader {
  text = "";

  write(bytes: Uint8Array): Promise<number> {
    this.text += new TextDecoder().decode(bytes);
    return Promise.resolve(bytes.length);
  }

  get lines(): Record<string, unknown>[] {
    return this.text.split("\n").slice(0, -1).map((line) => {
      const { time, ...rest } = JSON.parse(line);
      assertEquals(new Date(time).toISOString(), time);
      return rest;
    });
  }
}

Deno.test("a line of JSON has what a program looks for beside the sentence", async () => {
  const reader = new Reader();
  const log = lineLog(reader, "json");
  log(
    "node 2 turn-7 goes from follower to preCandidate in term 3: election timeout",
    detailsOfEvent({
      kind: "role",
      from: "follower",
      to: "preCandidate",
      term: 3,
      reason: "election timeout",
    }),
  );
  log("node 2 turn-8 ignores it", detailsOfEvent({ kind: "snapshotInstalled", from: 1, index: 9 }));
  new TroubleLog(log, () => 0).say("client idle", "node 2 client-connection-5: closed, silent for 60 s");
  log('what "others"\nsent');
  await log.written(1_000);
  assertEquals(reader.lines, [
    {
      level: "info",
      node: 2,
      turn: "turn-7",
      event: "role",
      from: "follower",
      to: "pre_candidate",
      term: 3,
      reason: "election timeout",
      text: "goes from follower to preCandidate in term 3: election timeout",
    },
    {
      level: "info",
      node: 2,
      turn: "turn-8",
      event: "snapshot_installed",
      peer: 1,
      index: 9,
      text: "ignores it",
    },
    {
      level: "warn",
      node: 2,
      luid: "client-connection-5",
      trouble: "client idle",
      text: "client-connection-5: closed, silent for 60 s",
    },
    { level: "info", text: 'what "others"\nsent' },
  ]);
});

Deno.test("a log leaves out what matters less than its level, which a signal changes and changes back", async () => {
  const reader = new Reader();
  const log = lineLog(reader, "json");
  log.level = "warn";
  const isVerbose: boolean[] = [];
  const say = () => {
    for (const level of ["error", "warn", "info", "debug"] as const) log(level, { level });
  };
  {
    using _ = new Verbosity(log, (isWanted) => isVerbose.push(isWanted));
    say();
    for (const count of [2, 3]) {
      Deno.kill(Deno.pid, "SIGUSR2");
      while (isVerbose.length < count) await new Promise((resolve) => setTimeout(resolve, 1));
      say();
    }
  }
  await log.written(1_000);
  const texts = reader.lines.map(({ text }) => `${text}`);
  const [raised = "", restored = ""] = [texts[2], texts[7]];
  assertEquals(texts, ["error", "warn", raised, "error", "warn", "info", "debug", restored, "error", "warn"]);
  golden("level-changes", [raised, restored]);
  assertEquals(isVerbose, [false, true, false]);
});

Deno.test("a form or a level that does not exist is refused", () => {
  const given = (option: string, value: string) => ({
    positionals: [],
    flags: new Set<string>(),
    values: new Map([[option, value]]),
  });
  golden("unknown-format", assertThrows(() => nodeLogOf(given("log", "xml")), UsageError).message);
  golden("unknown-level", assertThrows(() => nodeLogOf(given("log-level", "loud")), UsageError).message);
});
