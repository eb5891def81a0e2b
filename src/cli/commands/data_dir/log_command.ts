/**
 * `drafty log DIR` shows the data directory of a node, record by record. It changes nothing and takes no lock.
 *
 * @module
 */
import { decodeMembership, KEY_VALUE_NAME, type Membership, singlesOf } from "../../../../packraft/mod.ts";
import { textOfMembership } from "../../../observability/console/mod.ts";
import { decodeCommand, isSingleWrite, textOfCommand } from "../../../kv/mod.ts";
import { LoggedCommand } from "../../../state_machine/mod.ts";
import {
  inspectDirectory,
  type InspectedRecord,
  type InspectedSegment,
  type Inspection,
} from "../../../storage/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { onDirectory } from "./data_directory_argument.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonFrom, jsonOf } from "../../formats/json.ts";
import { jsonText, lineOf, sizeOf } from "../../formats/render.ts";
import { showReading } from "./read_progress.ts";

type RecordContent = Extract<InspectedRecord, { kind: "record" }>["content"];
type Entry = Extract<RecordContent, { type: "entry" }>["entry"];

/** The entries to show. */
interface Range {
  readonly from: number;
  readonly to: number;
}

/** How much of a value is shown. More would not help people who read lines. */
const MAX_SHOWN_BYTES = 60;
/** How many lines are written together. One write for each would take most of the time. */
const LINES_AT_ONCE = 500;

const DOUBTS = {
  putBack: "was put back, as its leader has found",
  vouchedFor: "begun by --new-cluster",
} as const;

export const runLog = onDirectory("log", (path, given, io) => {
  const range = rangeOf(given);
  const inspection = showReading(io, (files) => inspectDirectory(files, path));
  const lines = given.flags.has("json") ? jsonLines(inspection, range) : textLines(inspection, range);
  let waiting: string[] = [];
  for (const line of lines) {
    waiting.push(line);
    if (waiting.length < LINES_AT_ONCE) continue;
    io.out(waiting.join("\n") + "\n");
    waiting = [];
  }
  if (waiting.length > 0) io.out(waiting.join("\n") + "\n");
  return Promise.resolve(inspection.damage.length > 0 ? EXIT_CODES.corruption : EXIT_CODES.done);
});

function rangeOf(given: Arguments): Range {
  const index = (name: string, otherwise: number) => {
    const text = given.values.get(name);
    if (text === undefined) return otherwise;
    if (!/^[1-9]\d{0,15}$/.test(text)) {
      throw new UsageError(`--${name} ${text} is not the index of an entry; give a whole number from 1`);
    }
    return Number(text);
  };
  const range = { from: index("from", 1), to: index("to", Infinity) };
  if (range.from > range.to) {
    throw new UsageError(`--from ${range.from} is after --to ${range.to}; give a range that is not empty`);
  }
  return range;
}

// ---------------------------------------------------------------------------------------- for people

function* textLines(inspection: Inspection, range: Range): Generator<string> {
  const { owner, hardState, snapshots, segments, tear, damage, lastIndex } = inspection;
  const whose = owner === undefined
    ? "nobody's, as far as can be read"
    : `node ${owner.node} of cluster "${owner.clusterId}"`;
  yield `${inspection.path}: ${whose}; ${termAndVote(hardState)}, entries up to ${lastIndex}`;
  for (const { path, index, bytes, use } of snapshots) {
    yield `${nameOf(path)}: a snapshot up to entry ${index}, ${sizeOf(bytes)}${noteOfUse(use)}`;
  }
  for (const segment of segments) {
    yield* textOfSegment(segment, inspection.records(segment), range, machineOf(inspection));
  }
  for (const path of inspection.superfluous) {
    yield `${nameOf(path)}: nothing depends on it; a start removes it`;
  }
  if (tear !== undefined) {
    yield `${
      nameOf(tear.path)
    }: ends in a torn tail of ${tear.bytes} B at byte ${tear.offset}, which a start cuts: ${tear.problem}`;
  }
  for (const { path, offset, index, problem } of damage) {
    yield `${nameOf(path)}: DAMAGED at byte ${offset}, from entry ${index} on: ${problem}`;
  }
}

function* textOfSegment(
  segment: InspectedSegment,
  records: Iterable<InspectedRecord>,
  range: Range,
  machine: string,
): Generator<string> {
  const { path, sequence, firstIndex, bytes, use, problem } = segment;
  const from = firstIndex === undefined ? problem ?? "unreadable" : `from entry ${firstIndex} on`;
  yield `${nameOf(path)}: segment ${sequence}, ${from}, ${sizeOf(bytes)}${noteOfUse(use)}`;
  for (const record of singlesIn(records)) {
    if (isShown(record, range)) {
      yield `  ${String(record.offset).padStart(10)}  ${textOfRecord(record, machine)}`;
    }
  }
}

function termAndVote({ currentTerm, votedFor }: Inspection["hardState"]): string {
  return `term ${currentTerm}, ${votedFor === 0 ? "no vote" : `vote for node ${votedFor}`}`;
}

function textOfRecord(record: InspectedRecord, machine: string): string {
  if (record.kind !== "record") return `${record.kind.toUpperCase()} ${record.bytes} B: ${record.problem}`;
  const { content } = record;
  switch (content.type) {
    case "hardState": {
      const { life, doubt } = content.hardState;
      const since = life === undefined ? "" : `, in the life that began with entry ${life}`;
      const doubted = doubt === undefined ? "" : `, ${DOUBTS[doubt.kind]}`;
      return `${termAndVote(content.hardState)}${since}${doubted}`;
    }
    case "mark":
      return `written at ${
        new Date(content.mark.writtenMs).toISOString()
      }; committed up to entry ${content.mark.commitIndex}`;
    case "sealed":
      return `stopped in good order after entry ${content.lastIndex}`;
    case "entry":
      return `entry ${content.entry.index} of term ${content.entry.term}: ${
        textOfEntry(content.entry, machine)
      }`;
  }
}

function textOfEntry(entry: Entry, machine: string): string {
  if (entry.kind === "noop") return "no-op";
  if (entry.kind === "configuration") {
    const membership = membershipOf(entry);
    return membership === undefined ? unreadable(entry) : textOfMembership(membership);
  }
  const write = writeOf(entry, machine);
  if (write === undefined) return unreadable(entry);
  const what = {
    put: () => `put ${cut(write.key)} = ${cut(write.value)}`,
    delete: () => `delete ${cut(write.key)}`,
    command: () => `command ${cut(write.value)}`,
  }[write.kind]();
  return `${what} (write ${write.sequence} of ${write.clientId.toHex()})`;
}

function unreadable({ data }: Entry): string {
  return `${data.length} B that this version cannot read`;
}

function cut(bytes: Uint8Array): string {
  const text = lineOf(bytes.subarray(0, MAX_SHOWN_BYTES));
  return bytes.length > MAX_SHOWN_BYTES ? `${text}… (${bytes.length} B)` : text;
}

function noteOfUse(use: InspectedSegment["use"]): string {
  return {
    used: "",
    notNeeded: " (not needed any more)",
    spare: " (keep it: the newest snapshot cannot be used)",
    damaged: " (cannot be relied on)",
  }[use];
}

// -------------------------------------------------------------------------------------- for programs

function* jsonLines(inspection: Inspection, range: Range): Generator<string> {
  for (const value of valuesOf(inspection, range)) yield jsonText(jsonFrom(value));
}

function* valuesOf(inspection: Inspection, range: Range): Generator<unknown> {
  const { path, owner, recall, lastIndex, hardState, snapshots, segments } = inspection;
  const whose = { cluster: owner?.clusterId ?? null, node: owner?.node ?? null };
  yield { kind: "directory", path, ...whose, recall, lastIndex, ...hardState };
  for (const { info, ...snapshot } of snapshots) {
    yield {
      kind: "snapshot",
      ...snapshot,
      ...(info === undefined ? {} : { term: info.term }),
    };
  }
  for (const segment of segments) {
    yield { kind: "segment", ...segment };
    for (const record of singlesIn(inspection.records(segment))) {
      if (isShown(record, range)) yield jsonOfRecord(record, machineOf(inspection));
    }
  }
  for (const file of inspection.superfluous) yield { kind: "superfluous", path: file };
  if (inspection.tear !== undefined) yield { kind: "tear", ...inspection.tear };
  for (const one of inspection.damage) yield { kind: "damage", ...one };
}

function jsonOfRecord(record: InspectedRecord, machine: string): unknown {
  if (record.kind !== "record") return record;
  const { offset, bytes, content } = record;
  const place = { offset, bytes };
  if (content.type === "hardState") return { kind: "hardState", ...place, ...content.hardState };
  if (content.type === "mark") return { kind: "mark", ...place, ...content.mark };
  if (content.type === "sealed") {
    return { kind: "sealed", ...place, lastIndex: content.lastIndex, ...content.mark };
  }
  const { index, term } = content.entry;
  return { kind: "entry", ...place, index, term, ...jsonOfEntry(content.entry, machine) };
}

function jsonOfEntry(entry: Entry, machine: string): Readonly<Record<string, unknown>> {
  if (entry.kind === "noop") return { entry: "noop" };
  const membership = entry.kind === "configuration" ? membershipOf(entry) : undefined;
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
  const write = writeOf(entry, machine);
  if (write === undefined) return { entry: "unknown", data: { hex: entry.data.toHex() } };
  const { kind, key, value, clientId, sequence, answeredUpTo, principal } = write;
  const what = {
    put: () => ({ key: jsonOf(key), value: jsonOf(value) }),
    delete: () => ({ key: jsonOf(key) }),
    command: () => ({ command: jsonOf(value) }),
  }[kind]();
  return {
    entry: kind,
    ...what,
    client: clientId.toHex(),
    sequence,
    answeredUpTo,
    ...(principal && { identity: principal.name }),
  };
}

// ---------------------------------------------------------------------------------------------- both

/** A batch is one record, and shown as the entries that it stands for. */
function* singlesIn(records: Iterable<InspectedRecord>): Generator<InspectedRecord> {
  for (const record of records) {
    if (record.kind !== "record" || record.content.type !== "entry") yield record;
    else {for (const entry of singlesOf(record.content.entry)) {
        yield { ...record, content: { type: "entry", entry } };
      }}
  }
}

/** Whether to show a record. Only entries outside of the range are left out. */
function isShown(record: InspectedRecord, { from, to }: Range): boolean {
  if (record.kind !== "record" || record.content.type !== "entry") return true;
  const { index } = record.content.entry;
  return index >= from && index <= to;
}

function membershipOf({ data }: Entry): Membership | undefined {
  return asFarAsReadable(() => decodeMembership(data));
}

/** The name of the state machine whose commands these are. */
function machineOf({ owner }: Inspection): string {
  return owner?.machineName ?? "";
}

type Write = Omit<ReturnType<typeof decodeCommand>, "kind"> & { readonly kind: "put" | "delete" | "command" };

/**
 * The write in an entry. A command that is neither a put nor a delete has no key, and the whole command is its value:
 * in words, if it belongs to the store.
 */
function writeOf(entry: Entry, machine: string): Write | undefined {
  if (entry.kind !== "command") return undefined;
  return asFarAsReadable(() => {
    const { clientId, sequence, answeredUpTo, principal, command } = new LoggedCommand(entry);
    const isOfStore = machine === KEY_VALUE_NAME;
    if (isOfStore && isSingleWrite(command)) return decodeCommand(entry.data);
    const text = isOfStore ? textOfCommand(command, cut) : undefined;
    if (isOfStore && text === undefined) return undefined;
    const value = text === undefined ? command : new TextEncoder().encode(text);
    return { kind: "command", clientId, sequence, answeredUpTo, principal, key: new Uint8Array(), value };
  });
}

/** Undefined if this version cannot read the entry. Then only its bytes can be shown. */
function asFarAsReadable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}
