/** Keeps nonstandard vocabulary out of file names, identifiers, comments, messages and docs. */
import { assertEquals } from "@std/assert";
import { textFiles, tidyTest } from "../support/source_files.ts";

/** Patterns and their replacements. Only list words that are almost never right in this project. */
const BANNED_WORDS: Readonly<Record<string, string>> = {
  "absurd": "out of range",
  "anew": "again, from scratch, rejoin",
  "askers?": "requester",
  "doors?": "listener, gateway",
  "history gone": "compacted",
  "history digest": "log digest",
  "mend(?:s|ed|ing)?": "fix, repair",
  "(?:new|earlier|later|former) (?:life|lives)": "incarnation",
  "news": "events",
  "obstacles?": "write block",
  "owed": "pending",
  "patience": "timeout",
  "processor time": "CPU time",
  "pursuits?": "retrying call",
  "refusals?": "rejection",
  "rivals?": "duplicate node id, competing candidate",
  "roll calls?": "probe",
  "somebody|everybody|whoever": "the name of the actor, such as the caller",
  "st(?:ands?|ood) still": "stall",
  "strangers?": "unauthenticated client, foreign node",
  "troubles?": "warning, error",
  "under way": "in flight, in progress",
  "unknown outcome error": "OutcomeUnknownError",
  "wish(?:es)?": "request",
};
const PATTERN = new RegExp(
  `\\b(?:${Object.keys(BANNED_WORDS).map((word) => `(${word})`).join("|")})\\b`,
  "g",
);

const EXEMPT_FILES = [
  "tests/tidy/terminology_test.ts",
  "src/observability/log/courtesy.ts", // the classroom preset has its own voice
  "packraft/vectors.json", // its sample text is part of fixed wire bytes
];

function findBannedWords(text: string): string[] {
  const words = text.replace(/(?<=[a-z\d])(?=[A-Z])|[_-]/g, " ").toLowerCase();
  return [...words.matchAll(PATTERN)].map(([word, ...groups]) =>
    `"${word}": use ${Object.values(BANNED_WORDS)[groups.indexOf(word)]}`
  );
}

Deno.test("banned words are found in prose and identifiers, but not inside other words", () => {
  for (const text of ["Under way.", "#callsUnderWay", "MAX_UNDER_WAY", "src/under_way.ts", "--under-way"]) {
    assertEquals(findBannedWords(text), ['"under way": use in flight, in progress'], text);
  }
  assertEquals(findBannedWords("troubleshooting recommends newSession for allowed arrivals"), []);
});

tidyTest("no file uses a banned word", () => {
  const violations = textFiles().filter(({ path }) => !EXEMPT_FILES.includes(path)).flatMap((
    { path, text },
  ) =>
    // The file name is reported as line 0.
    [path, ...text.split("\n")].flatMap((line, i) =>
      findBannedWords(line).map((hit) => `${path}:${i}: ${hit}`)
    )
  );
  assertEquals(violations, []);
});
