/**
 * What happened in all nodes, as one list of sentences.
 *
 * @module
 */
import type { ClientResponseOf, EventReport } from "../../../packraft/mod.ts";
import { capital, duration } from "../explain/phrases.ts";
import type { Happening } from "./overview.ts";

const MAX_HAPPENINGS = 60;

/** The newest first. What all nodes say, as that other members count from now on, is there once. */
export function timelineOf(reports: readonly ClientResponseOf<"StatusResponse">[]): Happening[] {
  const all = reports.flatMap(({ node, events }) => events.map((event) => happeningOf(node, event)));
  all.sort((a, b) => b.wallMs - a.wallMs || a.node - b.node);
  const told = new Set<string>();
  return all.filter(({ kind, text }) => {
    if (kind !== "configuration") return true;
    const isNew = !told.has(text);
    told.add(text);
    return isNew;
  }).slice(0, MAX_HAPPENINGS);
}

function happeningOf(node: number, { wallMs, kind, text, leaderlessMs }: EventReport): Happening {
  const gap = leaderlessMs === 0 ? "" : ` (nobody led for ${duration(leaderlessMs)})`;
  const sentence = kind === "configuration" ? `the cluster ${text}` : `node ${node} ${text}`;
  return { wallMs, node, kind, text: `${capital(sentence)}${gap}.`, leaderlessMs };
}
