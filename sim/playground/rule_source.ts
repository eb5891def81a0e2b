/**
 * Extracts from drafty's source files the code of a Raft rule, and the line with which a mutant replaces that
 * rule. The files are embedded as text, because a build has only minified code.
 *
 * @module
 */
import RULES from "../../src/raft/rules.ts" with { type: "text" };
import REPLICATION_MUTANTS from "../mutants/replication.ts" with { type: "text" };
import SERVICE_MUTANTS from "../mutants/service.ts" with { type: "text" };
import VOTE_MUTANTS from "../mutants/votes.ts" with { type: "text" };
import type { RuleSource } from "./recording.ts";

/**
 * Returns the source code of the rule that the named mutant breaks, with the mutant's replacement.
 * @throws Error unless the mutant replaces one of the paper's rules, on one line
 */
export function findRuleSource(mutant: string): RuleSource {
  const [, replacement = "", name] = search(
    REPLICATION_MUTANTS + SERVICE_MUTANTS + VOTE_MUTANTS,
    `name: "${mutant}",[^]*?rules: \\{ ((\\w+): .*) \\},`,
  );
  // A rule and its comment extend from one blank line to the next, or to the brace after the last rule.
  const rule = search(RULES, `^(?:.+\\n)*  ${name}: (.*)(?:\\n .+)*`);
  const helper = /^(\w+),$/.exec(rule[1] ?? "")?.[1];
  const blocks = helper ? [rule, search(RULES, `^(?:.+\\n)*export function ${helper}\\([^]*?^\\}`)] : [rule];
  return {
    path: "src/raft/rules.ts",
    excerpts: blocks.map(({ 0: text, index }) => ({
      firstLine: RULES.slice(0, index).split("\n").length,
      lines: text.split("\n").map((line) => line.slice(text.search(/\S/))),
    })),
    replacement,
  };
}

function search(source: string, pattern: string): RegExpExecArray {
  const match = new RegExp(pattern, "m").exec(source);
  if (match === null) throw new Error(`the embedded source has no match for /${pattern}/`);
  return match;
}
