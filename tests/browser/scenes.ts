/**
 * What a cluster of three goes through, as pictures for the page: real nodes would take minutes, and a disk.
 *
 * @module
 */
import type { PaceReport, TrafficReport } from "../../packraft/mod.ts";
import type { StatusResponse } from "../../src/client/mod.ts";
import type { NodeReport } from "../../src/diagnostics/explain/cluster_reports.ts";
import type { Picture } from "../../src/diagnostics/overview/overview.ts";
import { ASKING, follower, leader, report, UNANSWERED } from "../diagnostics/explain/node_reports.ts";
import { answer, picture } from "../diagnostics/overview/responses.ts";

/** A cluster state to display: the nodes' responses at each second. */
export interface Scene {
  readonly name: string;
  readonly answers: (second: number) => readonly StatusResponse[];
}

const NOW_MS = Date.UTC(2026, 4, 20, 9, 30);
const LAST = 48_213;
const AT_END = { lastLogIndex: LAST, durableIndex: LAST, commitIndex: LAST, lastApplied: LAST };

export const SCENES: readonly Scene[] = [
  {
    name: "healthy",
    answers: (second) => [
      seen(leader({ ...AT_END, followers: [upToDate(2), upToDate(3)] }), second, [2, 3]),
      seen(report(2, AT_END), second, [1]),
      seen(report(3, AT_END), second, [1]),
    ],
  },
  {
    name: "election",
    answers: (second) => [
      seen(
        report(2, { ...AT_END, ...ASKING, term: 4, votes: [1, 3].map((id) => ({ id, ...UNANSWERED })) }),
        second,
        [3],
      ),
      seen(report(3, { ...AT_END, leader: 0, roleReason: "node 2 is in term 4", term: 4 }), second, [2]),
    ],
  },
  {
    name: "lagging",
    answers: (second) => {
      const behind = { lastLogIndex: 40_000, durableIndex: 39_900, commitIndex: 39_800, lastApplied: 39_600 };
      return [
        seen(leader({ ...AT_END, followers: [upToDate(2), follower(3, { matchIndex: 39_900 })] }), second, [
          2,
          3,
        ]),
        seen(report(2, AT_END), second, [1]),
        seen(report(3, behind), second, [1], { ageMs: 14_200 }),
      ];
    },
  },
  {
    name: "partition",
    answers: (second) => [
      seen(
        leader({ ...AT_END, followers: [upToDate(2), follower(3, { matchIndex: LAST, silentMs: 41_000 })] }),
        second,
        [2],
      ),
      seen(report(2, AT_END), second, [1]),
      seen(
        report(3, { ...AT_END, ...ASKING, votes: [1, 2].map((id) => ({ id, ...UNANSWERED })) }),
        second,
        [],
        { ageMs: 41_000, traffic: [1, 2].map((id) => ({ ...trafficTo(id, 0), silentMs: 41_000 })) },
      ),
    ],
  },
  {
    name: "full-disk",
    answers: (second) => [
      seen(leader({ ...AT_END, writeObstacle: "noSpace", followers: [upToDate(2), upToDate(3)] }), second, [
        2,
        3,
      ]),
      seen(report(2, AT_END), second, [1]),
      seen(report(3, AT_END), second, [1]),
    ],
  },
];

function upToDate(id: number) {
  return follower(id, { matchIndex: LAST });
}

/** The picture after so many seconds. */
export function pictureOf({ answers }: Scene, second: number): Picture {
  return picture(answers(second), { atMs: second * 1_000, wallMs: NOW_MS + second * 1_000 });
}

function seen(
  report: NodeReport,
  second: number,
  talksTo: readonly number[],
  sight: Partial<StatusResponse> = {},
): StatusResponse {
  const isLeader = report.role === "leader";
  return answer(report, {
    snapshotIndex: 30_000,
    firstLogIndex: 29_000,
    traffic: talksTo.map((id) => trafficTo(id, second, report.leader === 0)),
    paces: report.node === 2 ? paces() : [],
    events: isLeader ? EVENTS : [],
    ...sight,
  });
}

function trafficTo(id: number, second: number, isElection = false): TrafficReport {
  const count = second * 9;
  const [entries, elections] = isElection ? [0, count] : [count, 0];
  return { id, heartbeats: second * 2, entries, elections, snapshots: 0, others: 0, silentMs: 20 };
}

/** Two waves of load, and a gap between them. */
function paces(): PaceReport[] {
  return Array.from({ length: 120 }, (_, at) => {
    const load = at > 66 && at < 70 ? 0 : 700 + 380 * Math.sin(at / 9) + 60 * Math.sin(at * 2.3);
    const writes = Math.round(load * 5);
    return {
      wallMs: NOW_MS - (119 - at) * 5_000,
      lastedMs: 5_000,
      reads: writes * 4,
      writes,
      readP50Us: 420,
      readP99Us: 1_900 + 300 * (at % 5),
      writeP50Us: 960 + 40 * (at % 3),
      writeP99Us: 3_600 + 500 * (at % 7),
    };
  });
}

const EVENTS = [
  {
    wallMs: NOW_MS - 900_000,
    kind: "configuration",
    text: "counts nodes 1, 2 and 3 as voters, since entry 2",
    leaderlessMs: 0,
  },
  {
    wallMs: NOW_MS - 255_300,
    kind: "stands",
    text: "hears from no leader, and asks whether it should stand for election",
    leaderlessMs: 0,
  },
  { wallMs: NOW_MS - 255_200, kind: "stands", text: "stands for election in term 3", leaderlessMs: 0 },
  { wallMs: NOW_MS - 255_150, kind: "elected", text: "leads term 3: 2 of 3 votes", leaderlessMs: 231 },
  {
    wallMs: NOW_MS - 80_000,
    kind: "snapshotTaken",
    text: "has taken a snapshot of the state after entry 30000, 2134998 B",
    leaderlessMs: 0,
  },
];
