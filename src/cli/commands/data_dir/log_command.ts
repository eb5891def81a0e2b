/**
 * `drafty log DIR` dumps a data directory record by record. It is read-only and takes no lock.
 *
 * @module
 */
import { splitBatch } from "../../../../packraft/mod.ts";
import { formatMembership } from "../../../observability/console/mod.ts";
import {
  inspectDirectory,
  type InspectedRecord,
  type InspectedSegment,
  type Inspection,
} from "../../../storage/mod.ts";
import { flag, option } from "../../arguments.ts";
import { defineCommand } from "../../command.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { bytesToJson, toJsonValue } from "../../formats/json.ts";
import { integer } from "../../values.ts";
import { withDirectory } from "./data_directory_argument.ts";
import { decodeWrite, getMachineName, truncate, tryDecodeMembership } from "./log_entries.ts";
import { withReadProgress } from "./read_progress.ts";
import { formatSize } from "../../../text/mod.ts";

type RecordContent = Extract<InspectedRecord, { kind: "record" }>["content"];
type Entry = Extract<RecordContent, { type: "entry" }>["entry"];

/** An inclusive range of log indexes. */
interface Range {
  readonly from: number;
  readonly to: number;
}

const UNVERIFIED_LABELS = {
  rolledBack: "restored from a copy (detected by the leader)",
  forcedBootstrap: "bootstrapped with --new-cluster",
} as const;

export default [defineCommand({
  name: "log",
  summary: "print the Raft log in a data directory",
  parameters: ["DIR"],
  options: {
    first: option("I", "first log index to print", integer(1)),
    last: option("I", "last log index to print", integer(1)),
    json: flag("print one JSON object per line"),
  },
  details:
    `DIR is the data directory of a stopped node, such as data/1. It is neither modified nor locked. Each
record is printed with its file offset.

Exit codes: 0 success, 2 usage error, 4 not a data directory, 5 corruption (everything readable is still
printed).`,
  examples: ["drafty log data/1", "drafty log data/1 --first 100 --last 120", "drafty log data/1 --json"],
  run({ args: { first: from = 1, last: to = Infinity, json }, io, words, printEach }) {
    if (from > to) throw new UsageError(`--first ${from} must not be greater than --last ${to}`);
    return withDirectory("log", words, async (path) => {
      const inspection = withReadProgress(io, (files) => inspectDirectory(files, path));
      const items = (json ? jsonRecords : textLines)(inspection, { from, to });
      await printEach(items, {
        json: (item) => JSON.stringify(toJsonValue(item)),
        text: (line) => `${line}\n`,
        lines: true,
      });
      return inspection.damage.length > 0 ? { exitCode: EXIT_CODES.corruption } : {};
    });
  },
})];

// Text output

function* textLines(inspection: Inspection, range: Range): Generator<string> {
  const { owner, hardState, snapshots, segments, tornTail, damage, lastIndex } = inspection;
  const identity = owner === undefined
    ? "unknown owner"
    : `node ${owner.node} of cluster "${owner.clusterId}"`;
  yield `${inspection.path}: ${identity}; ${termAndVote(hardState)}, last index ${lastIndex}`;
  for (const { path, index, bytes, use } of snapshots) {
    yield `${basename(path)}: snapshot at index ${index}, ${formatSize(bytes)}${formatUse(use)}`;
  }
  for (const segment of segments) {
    yield* formatSegment(segment, inspection.records(segment), range, getMachineName(inspection));
  }
  for (const path of inspection.obsolete) {
    yield `${basename(path)}: obsolete; will be removed at startup`;
  }
  if (tornTail !== undefined) {
    yield `${
      basename(tornTail.path)
    }: torn tail of ${tornTail.bytes} B at offset ${tornTail.offset}, will be ` +
      `truncated at startup: ${tornTail.problem}`;
  }
  for (const { path, offset, index, problem } of damage) {
    yield `${basename(path)}: DAMAGED at offset ${offset}, starting at index ${index}: ${problem}`;
  }
}

function* formatSegment(
  segment: InspectedSegment,
  records: Iterable<InspectedRecord>,
  range: Range,
  machine: string,
): Generator<string> {
  const { path, sequence, firstIndex, bytes, use, problem } = segment;
  const from = firstIndex === undefined ? problem ?? "unreadable" : `first index ${firstIndex}`;
  yield `${basename(path)}: segment ${sequence}, ${from}, ${formatSize(bytes)}${formatUse(use)}`;
  for (const record of expandBatches(records)) {
    if (isShown(record, range)) {
      yield `  ${String(record.offset).padStart(10)}  ${formatRecord(record, machine)}`;
    }
  }
}

function termAndVote({ currentTerm, votedFor }: Inspection["hardState"]): string {
  return `term ${currentTerm}, ${votedFor === 0 ? "no vote" : `vote for node ${votedFor}`}`;
}

function formatRecord(record: InspectedRecord, machine: string): string {
  if (record.kind !== "record") return `${record.kind.toUpperCase()} ${record.bytes} B: ${record.problem}`;
  const { content } = record;
  switch (content.type) {
    case "hardState": {
      const { incarnation, suspicion } = content.hardState;
      const since = incarnation === undefined ? "" : `, incarnation ${incarnation}`;
      const note = suspicion === undefined ? "" : `, ${UNVERIFIED_LABELS[suspicion.kind]}`;
      return `${termAndVote(content.hardState)}${since}${note}`;
    }
    case "mark":
      return `written at ${
        new Date(content.mark.writtenMs).toISOString()
      }; commit index ${content.mark.commitIndex}`;
    case "sealed":
      return `clean shutdown at index ${content.lastIndex}`;
    case "entry":
      return `entry ${content.entry.index} of term ${content.entry.term}: ${
        formatEntry(content.entry, machine)
      }`;
  }
}

function formatEntry(entry: Entry, machine: string): string {
  if (entry.kind === "noop") return "no-op";
  if (entry.kind === "configuration") {
    const membership = tryDecodeMembership(entry);
    return membership === undefined ? unreadable(entry) : formatMembership(membership);
  }
  entry.kind satisfies "command";
  const write = decodeWrite(entry, machine);
  if (write === undefined) return unreadable(entry);
  const details = {
    put: () => `put ${truncate(write.key)} = ${truncate(write.value)}`,
    delete: () => `delete ${truncate(write.key)}`,
    command: () => `command ${truncate(write.value)}`,
  }[write.kind]();
  return `${details} (client ${write.clientId.toHex()}, sequence ${write.sequence})`;
}

function unreadable({ data }: Entry): string {
  return `${data.length} B that this version cannot decode`;
}

function formatUse(use: InspectedSegment["use"]): string {
  return {
    used: "",
    notNeeded: " (obsolete)",
    spare: " (keep: the newest snapshot is unusable)",
    damaged: " (unreliable)",
  }[use];
}

// JSON output

function* jsonRecords(inspection: Inspection, range: Range): Generator<unknown> {
  const { path, owner, diskState, lastIndex, hardState, snapshots, segments } = inspection;
  const identity = { cluster: owner?.clusterId ?? null, node: owner?.node ?? null };
  yield { kind: "directory", path, ...identity, diskState, lastIndex, ...hardState };
  for (const { info, ...snapshot } of snapshots) {
    yield {
      kind: "snapshot",
      ...snapshot,
      ...(info === undefined ? {} : { term: info.term }),
    };
  }
  for (const segment of segments) {
    yield { kind: "segment", ...segment };
    for (const record of expandBatches(inspection.records(segment))) {
      if (isShown(record, range)) yield recordToJson(record, getMachineName(inspection));
    }
  }
  for (const file of inspection.obsolete) yield { kind: "obsolete", path: file };
  if (inspection.tornTail !== undefined) yield { kind: "tornTail", ...inspection.tornTail };
  for (const item of inspection.damage) yield { kind: "damage", ...item };
}

function recordToJson(record: InspectedRecord, machine: string): unknown {
  if (record.kind !== "record") return record;
  const { offset, bytes, content } = record;
  const position = { offset, bytes };
  if (content.type === "hardState") return { kind: "hardState", ...position, ...content.hardState };
  if (content.type === "mark") return { kind: "mark", ...position, ...content.mark };
  if (content.type === "sealed") {
    return { kind: "sealed", ...position, lastIndex: content.lastIndex, ...content.mark };
  }
  const { index, term } = content.entry;
  return { kind: "entry", ...position, index, term, ...logEntryToJson(content.entry, machine) };
}

function logEntryToJson(entry: Entry, machine: string): Readonly<Record<string, unknown>> {
  if (entry.kind === "noop") return { entry: "noop" };
  const membership = entry.kind === "configuration" ? tryDecodeMembership(entry) : undefined;
  if (membership !== undefined) {
    const { members, levels = [] } = membership;
    return {
      entry: "configuration",
      members: members.map(({ id, host, peerPort, clientPort, role }) => ({
        node: id,
        host,
        peerPort,
        clientPort,
        role,
      })),
      levels,
    };
  }
  const write = decodeWrite(entry, machine);
  if (write === undefined) return { entry: "unknown", data: { hex: entry.data.toHex() } };
  const { kind, key, value, clientId, sequence, acknowledgedUpTo, principal } = write;
  const details = {
    put: () => ({ key: bytesToJson(key), value: bytesToJson(value) }),
    delete: () => ({ key: bytesToJson(key) }),
    command: () => ({ command: bytesToJson(value) }),
  }[kind]();
  return {
    entry: kind,
    ...details,
    client: clientId.toHex(),
    sequence,
    acknowledgedUpTo,
    ...(principal && { identity: principal.name }),
  };
}

// Shared helpers

/** Expands each batch record into its individual entries. */
function* expandBatches(records: Iterable<InspectedRecord>): Generator<InspectedRecord> {
  for (const record of records) {
    if (record.kind !== "record" || record.content.type !== "entry") yield record;
    else {
      for (const entry of splitBatch(record.content.entry)) {
        yield { ...record, content: { type: "entry", entry } };
      }
    }
  }
}

/** Whether to print a record. The index range filters only entries; other records are always shown. */
function isShown(record: InspectedRecord, { from, to }: Range): boolean {
  if (record.kind !== "record" || record.content.type !== "entry") return true;
  const { index } = record.content.entry;
  return index >= from && index <= to;
}

function basename(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}
