/** Keeps every mention of a task true. */
import { existsSync } from "node:fs";
import { assertEquals } from "@std/assert";
import config from "../../deno.json" with { type: "json" };
import { GENERATORS } from "../../tools/gen.ts";
import { STRESS_RUNS } from "../../tools/stress.ts";
import type { Subtasks } from "../../tools/subtasks.ts";
import { ROOT, textFiles, tidyTest } from "../support/source_files.ts";

const SUBTASKS: Readonly<Record<string, Subtasks>> = { stress: STRESS_RUNS, gen: GENERATORS };
/** A mention may be wrapped, also within a comment. Placeholders such as NAME are in capitals. */
const MENTION = /\bdeno(?:@[\d.]+)?[\s*]+task[\s*]+([a-z][\w:-]*\w)(?: ([a-z][\w-]*))?/g;

function findUnknownTasks(text: string): string[] {
  return [...text.matchAll(MENTION)].filter(([, task = "", name]) => {
    const names = SUBTASKS[task];
    return !(task in config.tasks) || (names !== undefined && name !== undefined && !(name in names));
  }).map(([mention]) => mention);
}

Deno.test("the task check reports unknown tasks and names", () => {
  const mention = (words: string) => `deno task ${words}`;
  const unknown = ["soak", "stress nap", "gen docs"].map(mention);
  const known = ["test:all", "stress soak", "stress NAME", "gen"].map(mention);
  assertEquals(findUnknownTasks([...known, ...unknown].join(", ")), unknown);
});

tidyTest("every task that the docs, code and workflows mention exists", () => {
  assertEquals(
    textFiles().flatMap(({ path, text }) => findUnknownTasks(text).map((task) => `${path}: ${task}`)),
    [],
  );
});

tidyTest("the files that the tasks run exist", () => {
  const words = [
    ...Object.values(config.tasks).flatMap(({ command }) => command.split(" ")),
    ...Object.values(SUBTASKS).flatMap((subtasks) => Object.values(subtasks).flatMap(({ args }) => args)),
  ];
  assertEquals(
    words.filter((word) =>
      /^\w+\/[\w/.]+$/.test(word) && !word.startsWith("build/") && !existsSync(new URL(word, ROOT))
    ),
    [],
  );
});

// The npm name `drafty` is someone else's, and the scope `@drafty` is not reserved yet.
tidyTest("nothing tells npx to download a drafty package", () => {
  const download = /\bnpx\s+((--yes|-y)\s+)?@?drafty\b/;
  assertEquals(textFiles().filter(({ text }) => download.test(text)).map(({ path }) => path), []);
});
