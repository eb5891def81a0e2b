/** Runs the playground's lessons, commands and links without a browser. */
import { assert, assertArrayIncludes, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import CLASSROOM from "../../../docs/learn/classroom.md" with { type: "text" };
import PAPER from "../../../docs/learn/paper.md" with { type: "text" };
import GUIDE from "../../../docs/learn/playground.md" with { type: "text" };
import { BUGS } from "../../../sim/playground/bugs.ts";
import { traceViolation } from "../../../sim/playground/causes.ts";
import { record, recordLesson } from "../../../sim/playground/record.ts";
import type { Frame, Recording, Trace } from "../../../sim/playground/recording.ts";
import { TOUR } from "../../../sim/playground/tour.ts";
import { RAFT_RULES, type Rules } from "../../../src/raft/mod.ts";
import { runVariant, type Variant } from "../../../sim/mod.ts";
import { findMutant } from "../../../sim/mutants/mod.ts";
import { findScenario } from "../../../sim/scenarios/mod.ts";
import { slowTest } from "../../support/slow.ts";

type Run = Omit<Recording, "lessons">;

const SEEDS = [1, 2, 3];

/** A caption whose claim is false violates "expectation". */
const findViolated = ({ violations }: Run) => violations.map(({ invariant }) => invariant);
const findViolation = ({ violations }: Run, name?: string) =>
  violations.find(({ invariant }) => invariant === name);
const frameAt = ({ frames }: Run, ms: number) => frames.findLast(({ atMs }) => atMs <= ms) as Frame;
const nodeAt = (run: Run, ms: number, id: number) => frameAt(run, ms).nodes[id - 1];
const leaderAt = (run: Run, ms: number) =>
  frameAt(run, ms).nodes.filter(({ role }) => role === "leader")
    .sort((a, b) => b.currentTerm - a.currentTerm)[0]?.id ?? 0;

/** In the sandbox, node 1 leads well before 1,000 ms. */
function play(...commands: string[]): Run {
  return recordLesson(new URLSearchParams(commands.map((command) => ["do", command])), 6_000);
}

for (const { name } of [...TOUR, ...BUGS]) {
  slowTest(`without a bug, the captions of ${name} are true and all invariants hold`, () => {
    for (const seed of SEEDS) {
      const run = recordLesson(new URLSearchParams(`lesson=${name}&fixed`), 0, { seed });
      assertEquals(findViolated(run), [], `seed ${seed}`);
      assert(run.captions.length >= 2);
    }
  });
}

for (const { name, harm: invariant } of BUGS) {
  Deno.test(`${name} plays from a wrong decision to its harm, and can continue`, () => {
    for (const seed of SEEDS) {
      const run = recordLesson(new URLSearchParams(`lesson=${name}`), 4_000, { seed });
      assertEquals([findViolation(run, "expectation"), run.isFinal], [undefined, false], `seed ${seed}`);
      const cause = run.frames.find(({ events }) => events.some(({ kind }) => kind === "bug"));
      const harm = findViolation(run, invariant);
      const last = run.captions.at(-1);
      assert(cause && harm && last && cause.atMs <= harm.atMs && harm.atMs <= last.atMs, `seed ${seed}`);
    }
  });
}

Deno.test("the first lesson stops at the crash, the election and its result", () => {
  const run = recordLesson(new URLSearchParams("lesson=why-raft"), 0);
  const roles = run.captions.map(({ atMs }) => frameAt(run, atMs).nodes.map(({ role }) => role));
  assertEquals(roles.slice(-4, -1), [
    ["down", "follower", "follower"],
    ["down", "candidate", "follower"],
    ["down", "leader", "follower"],
  ]);
});

Deno.test("a partitioned leader cannot commit, and the client retries at the new leader", () => {
  const run = play("1000 partition 1", "1001 put 1 x a b", "4500 heal", "5000 get 1 x");
  const leader = nodeAt(run, 1_300, 1);
  assertEquals([leader?.role, leader?.log[2]?.label, leader?.commitIndex], ["leader", "x=a b", 2]);
  assertEquals(frameAt(run, 1_300).operations, [{
    text: "put x=a b",
    result: "pending",
    hasSucceeded: false,
  }]);
  assertEquals(frameAt(run, 6_000).operations.map(({ result }) => result), ["OK", "a b"]);
  assertEquals(findViolated(run), []);
});

Deno.test("requests that ended in an error are no longer pending", async () => {
  const results = ({ frames }: Run) => frames.at(-1)?.operations.map(({ result }) => result);
  const noQuorum = "do=1000+crash+2&do=1000+crash+3&do=1000+crash+4&do=1001+put+1+x+1&do=1002+get+1+x";
  assertEquals(results(await record(noQuorum, 10_000)), ["outcome unknown", "failed"]);
  assertEquals(results(await record("lesson=reads-without-quorum&fixed"))?.at(-1), "failed");
});

Deno.test("a bug acts only while it is switched on", () => {
  const write = ["1002 partition 1", "1003 put 1 x 1"];
  const violated = findViolated(play(...write, "1004 bug commits-on-one"));
  assertArrayIncludes(violated, ["committed-on-quorum", "leader-completeness"]);
  assertEquals(findViolated(play("1000 bug commits-on-one", "1001 bug off", ...write)), []);
});

/** Traces the last violation of an invariant, and adds the `rule` that decided wrongly. */
function blame(fragment: string, invariant?: string): Trace & { rule: string | undefined } {
  const run = recordLesson(new URLSearchParams(fragment), fragment.includes("do=") ? 9_000 : 0);
  const violation = run.violations.findLast((each) => each.invariant === invariant);
  assert(violation, fragment);
  const trace = traceViolation(fragment, violation);
  const decision = frameAt(run, trace.causeMs).events.find(({ kind }) => kind === "bug");
  return { ...trace, rule: decision?.text.match(/\((\w+) returned/)?.[1] };
}

slowTest("a violation is traced to the decision that caused it, not to the latest one", () => {
  for (const { name, harm } of BUGS) {
    const [rule] = Object.keys(findMutant(name)?.rules ?? {});
    const trace = blame(`lesson=${name}`, harm);
    assertEquals([trace.rule, trace.earlier], [rule, undefined], name);
  }
  const lostWrite = "do=1000+bug+commits-on-one&do=1001+partition+1&do=1002+put+1+x+1";
  assertEquals(blame(`${lostWrite}&do=1100+bug+off`, "committed-on-quorum").rule, "quorumIndex");
  // The second bug acts on the read, which would return nothing without it too.
  const { rule, causeMs, earlier } = blame(
    `${lostWrite}&do=3000+bug+reads-without-quorum&do=3001+get+2+x`,
    "linearizability",
  );
  assertEquals([rule, causeMs < 1_200, earlier], ["quorumIndex", true, undefined]);
});

slowTest("a trace names the write that another bug had lost before", () => {
  const { rule, earlier } = blame(
    "do=946+partition+1&do=947+put+1+x+1&do=2189+bug+commits-on-one&do=2190+partition+3&do=2191+put+3+x+2" +
      "&do=3301+bug+reads-without-quorum&do=3302+put+5+x+3&do=3303+get+5+x",
    "linearizability",
  );
  assertEquals([rule, earlier?.bug, earlier?.lostWrite], ["readConfirmed", "commits-on-one", "x=2"]);
});

slowTest("a second bug is blamed only for its own harm, whatever the timing", () => {
  for (const second of ["reads-without-quorum", "no-consistency-check"]) {
    for (let ms = 700; ms < 1_300; ms += 53) {
      const commands = [
        `${ms} bug commits-on-one`,
        `${ms + 1} partition 1`,
        `${ms + 2} put 1 x 1`,
        `${ms + 33} bug ${second}`,
        `${ms + 34} get 1 x`,
      ];
      commands.push(`${ms + 1_100} partition ${leaderAt(play(...commands), ms + 1_100)}`);
      const fragment = commands.map((command) => `do=${command}`).join("&");
      const { rule, causeMs } = blame(fragment, "leader-completeness");
      assertEquals([rule, Math.floor(causeMs)], ["quorumIndex", ms + 32], fragment);
      if (second === "no-consistency-check") {
        assertEquals(blame(fragment, "log-matching").rule, "prevMatches");
      }
    }
  }
});

slowTest("the first ten minutes stop at the user's put twice, whatever the timing", () => {
  for (let step = 0; step < 20; step++) {
    const commands = [`${899 + 17 * step} partition 1`, `${900 + 17 * step} put 1 x 1`];
    const retried = play(...commands);
    const okMs = retried.frames.find(({ operations }) => operations[0]?.hasSucceeded)?.atMs ?? NaN;
    const ms = Math.ceil(okMs) + 100 + 130 * (step % 7);
    const leader = leaderAt(retried, ms);
    commands.push(
      `${ms} bug commits-on-one`,
      `${ms + 74} partition ${leader}`,
      `${ms + 75} put ${leader} x 2`,
    );
    const run = play(...commands);
    const stops = run.violations.slice(0, 2).map(({ invariant, atMs, text }) => {
      const index = Number(text.match(/entry (\d+)/)?.[1]);
      return [invariant, nodeAt(run, atMs, leader)?.log[index - 1]?.label];
    });
    assertEquals(stops, [["committed-on-quorum", "x=2"], ["leader-completeness", "x=2"]], `${commands}`);
  }
});

/** Runs commands after a lesson's script. One such as "+200" waits for that many milliseconds. */
function takeTurn(lesson: string, ...commands: string[]): Run {
  const link = new URLSearchParams({ lesson });
  let ms = Math.ceil(recordLesson(link, 0).endMs);
  for (const command of commands) {
    if (command.startsWith("+")) ms += Number(command);
    else link.append("do", `${ms++} ${command}`);
  }
  return recordLesson(link, ms + 10_000);
}

function assertReviews({ reviews }: Run, ...expected: string[]): void {
  assertEquals(
    reviews.map(({ text }, at) => text.includes(expected[at] ?? "?") ? expected[at] : text),
    expected,
  );
}

Deno.test("each task of the tour has a review", () => {
  for (const { name, review } of TOUR) {
    const { captions, reviews } = takeTurn(name, "heal");
    assertEquals([review !== undefined, reviews], [captions.at(-1)?.text.includes("Your turn"), []], name);
  }
});

slowTest("a task that the user has done is reviewed by what came of it", () => {
  assertReviews(takeTurn("election", "crash 1"), "Node 1 is down", "elected node");
  assertReviews(takeTurn("election", "crash 2"));
  assertReviews(recordLesson(new URLSearchParams("lesson=election&do=400+crash+1"), 3_000));

  const minority = ["crash 2", "crash 3", "crash 4", "put 1 x 1"];
  assertReviews(takeTurn("replication", ...minority), "cannot be committed", "gave up");
  assertReviews(
    takeTurn("replication", ...minority, "+200", "restart 2"),
    "cannot be committed",
    "running again. Press",
    "was committed",
  );
  assertReviews(takeTurn("replication", ...minority.slice(1)));

  const slow = takeTurn("slow-disk", "restore-disk 2", "restore-disk 3", "slow-disk 1", "+500", "put 1 x 3");
  assertReviews(slow, "whether the put waits", "need not wait");
  const leader = nodeAt(slow, slow.reviews[1]?.atMs ?? 0, 1);
  assert(leader && leader.durableIndex < leader.commitIndex);
  assertReviews(takeTurn("slow-disk", "slow-disk 1", "put 1 x 3"));

  const undisturbed = takeTurn("retry", "put 1 x 1");
  assertReviews(undisturbed);
  const putMs = Math.ceil(undisturbed.captions.at(-1)?.atMs ?? 0);
  for (const [name, outcome] of [["Put reply", "in the log again"], ["Put", "in the log once"]] as const) {
    const message = undisturbed.frames.flatMap(({ messages }) => messages)
      .find((message) => message.name === name && message.departMs > putMs);
    assert(message, name);
    const wait = `+${Math.ceil(message.departMs) - putMs}`;
    assertReviews(takeTurn("retry", "put 1 x 1", wait, `drop ${message.id}`), "is lost", outcome);
  }
});

Deno.test("every lost write is reported", () => {
  const run = play(
    "1000 bug commits-on-one",
    "1001 partition 1",
    "1002 put 1 x 1",
    "1003 put 1 y 2",
    "3000 get 2 x",
    "4000 get 2 y",
    "5000 get 2 z",
  );
  const reads = run.violations.filter(({ invariant }) => invariant === "linearizability");
  assertEquals(reads.map(({ text }) => text.match(/get \w/)?.[0]), ["get x", "get y"]);
});

Deno.test("crashed, paused, wiped and added nodes all catch up", () => {
  const run = play(
    "1000 crash 2",
    "1000 pause 3",
    "1001 put 1 x 1",
    "1500 restart 2",
    "1500 resume 3",
    "2000 wipe 4",
    "4000 add",
  );
  assertEquals([nodeAt(run, 1_400, 2)?.role, nodeAt(run, 1_400, 3)?.isPaused], ["down", true]);
  assertEquals(frameAt(run, 1_400).nodes.map(({ log }) => log.length), [3, 2, 2, 3, 3]);
  assertEquals([nodeAt(run, 2_000, 4)?.role, nodeAt(run, 2_000, 4)?.log], ["rejoining", []]);
  assertEquals(frameAt(run, 6_000).nodes.map(({ values }) => values), Array(6).fill("x=1"));
  assertEquals(nodeAt(run, 6_000, 6)?.role, "follower");
  assertEquals(findViolated(run), []);
});

Deno.test("the last log is not wiped, so no invariant is violated without a bug", () => {
  const run = play(
    "1000 put 1 x 1",
    ...[1, 2, 3, 4, 5].map((id) => `${2_000 + id} wipe ${id}`),
    "4000 get 1 x",
  );
  assertEquals(frameAt(run, 6_000).nodes.map(({ log }) => log.length), [0, 0, 0, 0, 3]);
  assertEquals(findViolated(run), []);
});

Deno.test("a slow link delays messages, and a cut one lets the election timer expire when shown", () => {
  const run = play("1000 slow 1 2", "1000 cut 1 3", "3000 restore 1 3");
  assertEquals(frameAt(run, 3_000).links, { "1-2": "slow", "2-1": "slow" });
  const slow = frameAt(run, 1_200).messages.find(({ from, to }) => from === 1 && to === 2);
  assertEquals(slow && Math.round(slow.arriveMs - slow.departMs), 120);
  const timeoutAtMs = nodeAt(run, 1_000, 3)?.timeoutAtMs ?? 0;
  assertEquals([-2, 2].map((ms) => nodeAt(run, timeoutAtMs + ms, 3)?.role), ["follower", "preCandidate"]);
});

Deno.test("a dropped AppendEntries holds back one matchIndex until the leader resends it", () => {
  const original = play("1000 put 1 x 1");
  const message = frameAt(original, 1_040).messages.find(({ kind, to }) => kind === "entries" && to === 2);
  assert(message);
  const run = play("1000 put 1 x 1", `1041 drop ${message.id}`, `1042 drop ${message.id}`);
  assertEquals(frameAt(run, 1_040), frameAt(original, 1_040));
  assertEquals(frameAt(run, 1_042).messages.filter((each) => each.droppedAtMs), [{
    ...message,
    droppedAtMs: 1_041,
  }]);
  assertEquals(frameAt(run, message.arriveMs + 1).nodes.map(({ log }) => log.length), [3, 2, 3, 3, 3]);
  assertEquals(nodeAt(run, message.arriveMs, 1)?.progress[0], { id: 2, nextIndex: 4, matchIndex: 2 });
  assertEquals(nodeAt(run, 2_000, 1)?.progress[0], { id: 2, nextIndex: 4, matchIndex: 3 });
  assertEquals(findViolated(run), []);
});

Deno.test("a message that was written together with a dropped one still arrives", () => {
  const commands = ["1000 put 1 x 1", "1500 pause 1", "1501 put 1 y 2", "1502 get 1 x", "1600 resume 1"];
  const sent = frameAt(play(...commands), 1_601).messages.filter(({ to }) => to === 2);
  assertEquals(new Set(sent.map(({ kind }) => kind)), new Set(["entries", "heartbeat"]));
  const run = play(...commands, `1602 drop ${sent.find(({ kind }) => kind === "heartbeat")?.id}`);
  assertEquals(nodeAt(run, 1_635, 2)?.log.at(-1)?.label, "y=2");
});

Deno.test("a retry after a dropped reply has the original's write id, and an equal put has another", () => {
  const reply = play("1000 put 1 x 1").frames.flatMap(({ messages }) => messages).find(({ name }) =>
    name === "Put reply"
  );
  assert(reply);
  const run = play("1000 put 1 x 1", `${Math.ceil(reply.departMs) + 1} drop ${reply.id}`, "4000 put 1 x 1");
  const ids = nodeAt(run, 6_000, 1)?.log.flatMap(({ writeId }) => writeId ?? []);
  assertEquals(ids?.map((id) => ids.indexOf(id)), [0, 0, 2]);
  assertEquals(frameAt(run, 6_000).operations.map(({ result }) => result), ["OK", "OK"]);
});

Deno.test("a disk stays slow through a pause and a restart, until it is restored", () => {
  const run = play(
    "1000 slow-disk 2",
    "1001 pause 2",
    "1002 resume 2",
    "1003 restart 2",
    "2000 put 1 x 1",
    "3000 restore-disk 2",
    "3001 put 1 x 2",
  );
  const disk = (ms: number) => {
    const node = nodeAt(run, ms, 2);
    return [node?.hasSlowDisk, node?.log.at(-1)?.label, node?.durableIndex];
  };
  assertEquals([999, 1_000, 2_200, 2_900, 3_200].map(disk), [
    [false, "config", 2],
    [true, "config", 2],
    [true, "x=1", 2],
    [true, "x=1", 3],
    [false, "x=2", 4],
  ]);
  assertEquals(findViolated(run), []);
});

Deno.test("each bug shows the code that runs with and without it", async () => {
  const { lessons } = await record("");
  // Transpiling changes the layout and removes types.
  const normalize = (code: string) =>
    code.replace(/(:| as) (readonly )?(number|boolean|NodeId|LogEnd)(\[\]| \| undefined)?|[\s()]/g, "");
  for (const { name } of BUGS) {
    const source = lessons.find((lesson) => lesson.name === name)?.source;
    const [rule, broken] = Object.entries(findMutant(name)?.rules ?? {})[0] ?? [];
    assert(source, name);
    assertEquals(normalize(source.replacement ?? ""), normalize(`${rule}: ${broken}`));
    const shown = source.excerpts.flatMap(({ lines }) => lines).join("\n");
    assertStringIncludes(normalize(shown), normalize(`${RAFT_RULES[rule as keyof Rules]}`));
  }
});

Deno.test("every lesson shows whole declarations of the real code, under the right line numbers", async () => {
  const { lessons } = await record("");
  for (const { name } of [...TOUR, ...BUGS]) {
    const excerpts = lessons.find((lesson) => lesson.name === name)?.source?.excerpts ?? [];
    assert(excerpts.length > 0, name);
    for (const { path, firstLine, lines } of excerpts) {
      const file = await Deno.readTextFile(new URL(`../../../${path}`, import.meta.url));
      const actual = file.split("\n").slice(firstLine - 1, firstLine - 1 + lines.length);
      assertEquals(lines.map((line) => line.trim()), actual.map((line) => line.trim()));
      const text = lines.join("\n");
      assertEquals([text.split("/**").length, text.split("{").length], [2, text.split("}").length], text);
    }
  }
});

Deno.test("a command ends a lesson's script and leaves the past unchanged", async () => {
  const original = await record("lesson=partition");
  const atMs = Math.floor(original.captions[1]?.atMs ?? 0) + 1;
  const changed = await record(`lesson=partition&do=${atMs}+heal`, 3_000);
  const framesBefore = ({ frames }: Run, ms: number) => frames.filter((frame) => frame.atMs < ms);
  assertEquals(framesBefore(changed, atMs), framesBefore(original, atMs));
  assertEquals([changed.captions.length, nodeAt(changed, 3_000, 5)?.values], [2, "x=lost"]);
  const longer = await record(`lesson=partition&do=${atMs}+heal`, 4_000);
  assertEquals(framesBefore(longer, 3_000), framesBefore(changed, 3_000));
});

slowTest("recording a simulator run changes neither its trace nor its failure", async () => {
  const plain = {
    nodes: undefined,
    scenario: undefined,
    mutant: undefined,
    hasStorm: false,
  };
  const variants: Record<string, Partial<Variant>> = {
    "nodes=3&storm": { nodes: 3, hasStorm: true },
    "bug=commits-on-one": { mutant: findMutant("commits-on-one") },
    "scenario=one-vote&bug=votes-twice": {
      scenario: findScenario("one-vote"),
      mutant: findMutant("votes-twice"),
    },
  };
  for (const [link, variant] of Object.entries(variants)) {
    const { traceHash, failure } = await runVariant({ ...plain, ...variant }, 7, {});
    const run = await record(`seed=7&${link}`);
    assertEquals([run.traceHash, findViolated(run)[0]], [traceHash, failure?.invariant], link);
  }
});

Deno.test("a link that names only a bug opens its scenario, and a mistyped name gets a suggestion", async () => {
  assertEquals(
    (await record("bug=votes-twice")).traceHash,
    (await record("seed=1&scenario=one-vote&bug=votes-twice")).traceHash,
  );
  await assertRejects(() => record("bug=vote-twice"), RangeError, '"votes-twice"');
});

Deno.test("invalid links are rejected", async () => {
  for (
    const link of [
      "lesson=x",
      "seed=x",
      "seed=1&bug=x",
      "seed=1&nodes=99",
      "scenario=figure8",
      "scenario=figure-8&nodes=3",
      "bug=votes-twice&storm=true",
      "do=1+x",
      "do=1+drop",
      "do=1+slow-disk+9",
      "do=1+put+1",
      "do=1+crash+9",
      "do=9999999+heal",
    ]
  ) {
    await assertRejects(() => record(link), RangeError);
  }
});

slowTest("the playground links in the docs open", async () => {
  const links = new Set((PAPER + GUIDE + CLASSROOM).match(/(?<=:9300\/#)[^\s)>]+/g));
  assert(links.size > TOUR.length + BUGS.length);
  for (const link of links) assertEquals(findViolation(await record(link), "expectation"), undefined, link);
});
