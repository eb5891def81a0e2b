/**
 * Extracts from drafty's source files the code that a lesson is about, and the line with which a mutant
 * replaces a rule. The files are embedded as text, because a build has only minified code.
 *
 * @module
 */
import EXTENSION_RULES from "../../src/raft/extension_rules.ts" with { type: "text" };
import OUTBOX from "../../src/raft/outbox.ts" with { type: "text" };
import RULES from "../../src/raft/rules.ts" with { type: "text" };
import STATE from "../../src/raft/state.ts" with { type: "text" };
import SESSIONS from "../../src/state_machine/sessions.ts" with { type: "text" };
import REPLICATION_MUTANTS from "../mutants/replication.ts" with { type: "text" };
import SERVICE_MUTANTS from "../mutants/service.ts" with { type: "text" };
import VOTE_MUTANTS from "../mutants/votes.ts" with { type: "text" };
import type { Excerpt, Source } from "./recording.ts";

const FILES = {
  "src/raft/rules.ts": RULES,
  "src/raft/extension_rules.ts": EXTENSION_RULES,
  "src/raft/outbox.ts": OUTBOX,
  "src/raft/state.ts": STATE,
  "src/state_machine/sessions.ts": SESSIONS,
};

/**
 * Returns the source code of the rule that the named mutant breaks, with the mutant's replacement.
 * @throws Error unless the mutant replaces one rule, on one line
 */
export function findRuleSource(mutant: string): Source {
  const [, replacement = "", name = ""] = search(
    REPLICATION_MUTANTS + SERVICE_MUTANTS + VOTE_MUTANTS,
    `name: "${mutant}",[^]*?rules: \\{ ((\\w+): .*) \\},`,
  );
  return { excerpts: findExcerpts(name), replacement };
}

/**
 * Returns a rule, method or function with its docstring. A rule that only names a function is followed by
 * that function.
 * @throws Error if none of `FILES` has a docstring for that name
 */
export function findExcerpts(name: string): Excerpt[] {
  // After its first line, a declaration continues with deeper lines, and may end with a closing brace.
  const declaration = new RegExp(
    `^( *)/\\*\\*.*\\n(?:\\1 \\*.*\\n)*\\1(?:export function )?${name}[:(<](.*)(?:\\n+\\1 .*)*(?:\\n\\1\\}.*)?`,
    "m",
  );
  for (const [path, source] of Object.entries(FILES)) {
    const match = declaration.exec(source);
    if (match === null) continue;
    const { 0: text, 1: indent = "", 2: rest = "", index } = match;
    const lines = text.split("\n").map((line) => line.slice(indent.length));
    const helper = /^ (\w+),$/.exec(rest)?.[1];
    const firstLine = source.slice(0, index).split("\n").length;
    return [{ path, firstLine, lines }, ...helper ? findExcerpts(helper) : []];
  }
  throw new Error(`the embedded source does not declare ${name}`);
}

function search(source: string, pattern: string): RegExpExecArray {
  const match = new RegExp(pattern, "m").exec(source);
  if (match === null) throw new Error(`the embedded source has no match for /${pattern}/`);
  return match;
}
