/** Keeps docs/reference/protocol.md in sync with the message schemas. */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import {
  ACQUIRE_LOCK,
  ALIAS_QUERY,
  ALIAS_REPORT,
  ALIASED_LEASE,
  ATOMIC,
  ATOMIC_RESULT,
  BACKLOG_REPORT,
  ByteWriter,
  CHANGE,
  CHANGE_MESSAGES,
  CHECK,
  CLAIM_REPORT,
  CLAIM_UPDATE,
  CLIENT_ENVELOPE,
  CLIENT_REQUESTS,
  CLIENT_RESPONSES,
  COMPARISON,
  CONFIGURATION,
  CONFIGURE_QUEUE,
  CONFIGURE_TENANT,
  CONSUME,
  CONTROL_REPORT,
  DATABASE_REPORT,
  DELIVERIES,
  DUPLICATE,
  ENDPOINT,
  ENTRY,
  EVENT_REPORT,
  FAILED_CHECK,
  FAILURE_TOTALS,
  FENCE,
  FOLLOWER_REPORT,
  FRAME_HEADER_BYTES,
  GROUP_QUERY,
  GROUP_REPORT,
  HISTORY_ENTRY,
  HISTORY_PAGE,
  HISTORY_READ,
  HISTORY_REPORT,
  HISTORY_RESULT,
  HOLD_REPORT,
  ISOLATION_REPORT,
  JOB_CLAIM,
  JOB_TIMES,
  KEY_RANGE,
  KEY_VALUE_PAIR,
  LEASE_REPORT,
  LOCK_RESULT,
  MAX_FRAME_BYTES,
  MEMBER,
  MEMBERSHIP,
  MESSAGE_AHEAD,
  MESSAGE_CONTROLS,
  MESSAGE_EXTRAS,
  MESSAGE_ID,
  MESSAGE_LISTING,
  MESSAGE_QUERY,
  MUTATION,
  OPERATION,
  OUTCOME_COUNTS,
  OUTCOME_KEY,
  PEER_ENVELOPE,
  PEER_MESSAGES,
  PURGE,
  PURGE_GROUP,
  QUEUE_ACTIVITY,
  QUEUE_MESSAGE,
  QUEUE_NAME,
  QUEUE_REPORT,
  QUEUE_RESULT,
  RANGE,
  RATE_REPORT,
  READ,
  READ_RESULT,
  REPLACEMENT,
  RETENTION,
  SETTING_CHANGE,
  type Shape,
  STATUS_NUMBER,
  STATUS_NUMBER_IDS,
  STORED_ENTRY,
  STORED_SETTINGS,
  TENANT_LIMITS,
  TENANT_NAME,
  TENANT_QUERY,
  TENANT_REPORT,
  TRAFFIC_REPORT,
  TRANSACTION,
  UPDATE_RESULT,
  VOTE_REPORT,
  WAIT_REPORT,
  WATCH,
  WATCH_EVENTS,
} from "../../packraft/mod.ts";
import { LoggedCommand, MAX_CLIENTS, MAX_RESULTS_PER_CLIENT } from "../../src/state_machine/mod.ts";
import { MAX_PAGE_BYTES } from "../../src/storage/durable_storage.ts";
import ERRORS_SOURCE from "../../packraft/errors.ts" with { type: "text" };
import { DOCUMENT, rowsOf, SECTIONS } from "../support/packraft/protocol_document.ts";
import { COMMAND_VECTORS, VALID_VECTORS } from "../support/packraft/vectors.ts";

/** The names that the document gives to records. */
const RECORD_NAMES = new Map<Shape, string>([
  [ENTRY.shape, "Entry"],
  [KEY_VALUE_PAIR.shape, "KeyValue"],
  [MEMBER.shape, "Member"],
  [ENDPOINT.shape, "Endpoint"],
  [MEMBERSHIP.shape, "Membership"],
  [CONFIGURATION.shape, "Configuration"],
  [FOLLOWER_REPORT.shape, "FollowerReport"],
  [VOTE_REPORT.shape, "VoteReport"],
  [TRAFFIC_REPORT.shape, "TrafficReport"],
  [RATE_REPORT.shape, "RateReport"],
  [EVENT_REPORT.shape, "EventReport"],
  [STATUS_NUMBER.shape, "StatusNumber"],
  [STORED_ENTRY.shape, "StoredEntry"],
  [CHECK.shape, "Check"],
  [MUTATION.shape, "Mutation"],
  [ATOMIC.shape, "Atomic"],
  [FAILED_CHECK.shape, "FailedCheck"],
  [FENCE.shape, "Fence"],
  [ATOMIC_RESULT.shape, "AtomicResult"],
  [CONSUME.shape, "Consume"],
  [QUEUE_MESSAGE.shape, "QueueMessage"],
  [DELIVERIES.shape, "Deliveries"],
  [MESSAGE_QUERY.shape, "MessageQuery"],
  [MESSAGE_LISTING.shape, "MessageListing"],
  [QUEUE_NAME.shape, "QueueName"],
  [QUEUE_REPORT.shape, "QueueReport"],
  [FAILURE_TOTALS.shape, "FailureTotals"],
  [OUTCOME_COUNTS.shape, "OutcomeCounts"],
  [QUEUE_ACTIVITY.shape, "QueueActivity"],
  [MESSAGE_ID.shape, "MessageId"],
  [CLAIM_UPDATE.shape, "ClaimUpdate"],
  [CHANGE_MESSAGES.shape, "ChangeMessages"],
  [MESSAGE_CONTROLS.shape, "MessageControls"],
  [MESSAGE_EXTRAS.shape, "MessageExtras"],
  [JOB_TIMES.shape, "JobTimes"],
  [CLAIM_REPORT.shape, "ClaimReport"],
  [OUTCOME_KEY.shape, "OutcomeKey"],
  [UPDATE_RESULT.shape, "UpdateResult"],
  [JOB_CLAIM.shape, "JobClaim"],
  [DUPLICATE.shape, "Duplicate"],
  [CONTROL_REPORT.shape, "ControlReport"],
  [STORED_SETTINGS.shape, "StoredSettings"],
  [CONFIGURE_QUEUE.shape, "ConfigureQueue"],
  [SETTING_CHANGE.shape, "SettingChange"],
  [PURGE_GROUP.shape, "PurgeGroup"],
  [GROUP_QUERY.shape, "GroupQuery"],
  [GROUP_REPORT.shape, "GroupReport"],
  [REPLACEMENT.shape, "Replacement"],
  [BACKLOG_REPORT.shape, "BacklogReport"],
  [ISOLATION_REPORT.shape, "IsolationReport"],
  [WAIT_REPORT.shape, "WaitReport"],
  [MESSAGE_AHEAD.shape, "MessageAhead"],
  [HOLD_REPORT.shape, "HoldReport"],
  [TENANT_LIMITS.shape, "TenantLimits"],
  [CONFIGURE_TENANT.shape, "ConfigureTenant"],
  [PURGE.shape, "Purge"],
  [TENANT_NAME.shape, "TenantName"],
  [TENANT_QUERY.shape, "TenantQuery"],
  [TENANT_REPORT.shape, "TenantReport"],
  [QUEUE_RESULT.shape, "QueueResult"],
  [ACQUIRE_LOCK.shape, "AcquireLock"],
  [LOCK_RESULT.shape, "LockResult"],
  [RANGE.shape, "Range"],
  [READ.shape, "Read"],
  [READ_RESULT.shape, "ReadResult"],
  [DATABASE_REPORT.shape, "DatabaseReport"],
  [LEASE_REPORT.shape, "LeaseReport"],
  [KEY_RANGE.shape, "KeyRange"],
  [WATCH.shape, "Watch"],
  [CHANGE.shape, "Change"],
  [WATCH_EVENTS.shape, "WatchEvents"],
  [RETENTION.shape, "Retention"],
  [COMPARISON.shape, "Comparison"],
  [OPERATION.shape, "Operation"],
  [TRANSACTION.shape, "Transaction"],
  [HISTORY_RESULT.shape, "HistoryResult"],
  [HISTORY_ENTRY.shape, "HistoryEntry"],
  [HISTORY_READ.shape, "HistoryRead"],
  [HISTORY_PAGE.shape, "HistoryPage"],
  [HISTORY_REPORT.shape, "HistoryReport"],
  [ALIASED_LEASE.shape, "AliasedLease"],
  [ALIAS_QUERY.shape, "AliasQuery"],
  [ALIAS_REPORT.shape, "AliasReport"],
]);

/** The tags of the enumerations that are a list item, and have no table of their own. */
const LISTED_ENUMERATIONS = new Map(
  [...(SECTIONS.get("Other enumerations") ?? "").matchAll(/^- \*\*(\w+):\*\* (.*(?:\n {2}.*)*)/gm)]
    .map(([, name = "", tags = ""]) => [name, tags.replace(/\s+/g, " ").split(", ")]),
);

/** The type of a field as the document writes it. */
function typeName(shape: Shape, documented: string): string {
  switch (shape.kind) {
    case "varint":
      return shape.max === Number.MAX_SAFE_INTEGER ? "varint" : `varint ≤ ${shape.max}`;
    case "bool":
      return "bool";
    case "bytes":
      return `bytes ${shape.min}..${shape.max}`;
    case "fixedBytes":
      return `${shape.count} bytes`;
    case "text":
      return `text ≤ ${shape.max}`;
    case "oneOf": {
      const name = documented.replace(/^enum /, "");
      const tags = LISTED_ENUMERATIONS.get(name) ?? rowsOf(name).map(([tag, text]) => `${tag} ${text}`);
      assertEquals(tags, shape.names.map((text, tag) => `${tag} \`${text}\``), `enumeration ${name}`);
      return `enum ${name}`;
    }
    case "list":
      return `list ≤ ${shape.max} of ${RECORD_NAMES.get(shape.item) ?? typeName(shape.item, "")}`;
    case "record":
      return RECORD_NAMES.get(shape) ?? "an unnamed record";
  }
}

function assertDocumented(heading: string, shape: Shape): void {
  assert(shape.kind === "record");
  const rows = rowsOf(heading);
  assertEquals(rows.map(([name]) => name), Object.keys(shape.fields), `fields of ${heading}, in order`);
  for (const [name = "", type = ""] of rows) {
    const field = shape.fields[name];
    assert(field !== undefined);
    assertEquals(type, typeName(field, type), `${heading}: type of ${name}`);
  }
}

const MESSAGES = Object.entries({ ...PEER_MESSAGES, ...CLIENT_REQUESTS, ...CLIENT_RESPONSES });

for (const [name, { number, schema }] of MESSAGES) {
  Deno.test(`docs/reference/protocol.md matches ${name}'s number, fields, types, limits and tags`, () => {
    assertDocumented(`${name} (0x${number.toString(16).padStart(2, "0")})`, schema.shape);
  });
}

Deno.test("docs/reference/protocol.md matches the envelope and record schemas", () => {
  assertDocumented("PeerEnvelope", PEER_ENVELOPE.shape);
  assertDocumented("ClientEnvelope", CLIENT_ENVELOPE.shape);
  for (const [shape, name] of RECORD_NAMES) assertDocumented(name, shape);
});

Deno.test("docs/reference/protocol.md lists every status number, each with its own id", () => {
  const documented = rowsOf("Status number ids").map(([id, name]) => [name, Number(id)]);
  assertEquals(documented, Object.entries(STATUS_NUMBER_IDS));
  const ids = Object.values(STATUS_NUMBER_IDS);
  assertEquals(ids, [...new Set(ids)]);
});

Deno.test("docs/reference/protocol.md describes no unused enumeration", () => {
  const types = [...SECTIONS.keys()].flatMap(rowsOf).map(([, type = ""]) => type);
  const used = types.filter((type) => type.startsWith("enum ")).map((type) => type.slice("enum ".length));
  const [enumerations = ""] = DOCUMENT.slice(DOCUMENT.indexOf("\n## Enumerations\n") + 1).split(
    /^## (?!Enum)/m,
  );
  const described = [...enumerations.matchAll(/^### (\w+)$/gm)].map(([, name]) => name);
  assertEquals([...described, ...LISTED_ENUMERATIONS.keys()].sort(), [...new Set(used)].sort());
});

Deno.test("docs/reference/protocol.md describes no nonexistent message", () => {
  const described = [...SECTIONS.keys()].filter((heading) => /\(0x/.test(heading));
  assertEquals(described.length, MESSAGES.length);
});

Deno.test("docs/reference/protocol.md lists a command's fields in order", () => {
  for (const { bytes } of COMMAND_VECTORS) {
    const logged = new LoggedCommand({ index: 1, data: bytes });
    const writer = new ByteWriter();
    for (const [name = ""] of rowsOf("Command")) {
      const value: unknown = Reflect.get(logged, name);
      if (typeof value === "number") writer.varint(value);
      else if (value instanceof Uint8Array) writer.raw(value);
      else if (name === "identity") writer.text(logged.principal?.name ?? "", 64);
      else if (name === "order") {
        if (logged.after !== undefined) {
          [0, logged.sequence - logged.after].forEach((part) => writer.varint(part));
        }
      } else if (name === "isAdmin") {
        if (logged.principal !== undefined) writer.u8(Number(logged.principal.isAdmin));
      } else throw new Error(`a command has no ${name}`);
    }
    assertEquals(writer.finish(), bytes);
  }
});

Deno.test("docs/reference/protocol.md states the limits of frames, of sessions and of snapshots", () => {
  const limits = [MAX_FRAME_BYTES, MAX_FRAME_BYTES - FRAME_HEADER_BYTES, MAX_CLIENTS, MAX_PAGE_BYTES];
  for (const limit of limits) assertStringIncludes(DOCUMENT, limit.toLocaleString("en"));
  assertStringIncludes(DOCUMENT, ` ${MAX_RESULTS_PER_CLIENT} results`);
});

Deno.test("docs/reference/protocol.md names every error", () => {
  const codes = [...ERRORS_SOURCE.matchAll(/^ {2}\| "(\w+)"/gm)].map(([, code]) => code);
  assertEquals(codes.length, 13);
  for (const code of codes) assertStringIncludes(DOCUMENT, `\`${code}\``);
});

Deno.test("the varints in docs/reference/protocol.md are right", () => {
  const rows = [...DOCUMENT.matchAll(/^\| (\d+) +\| `([0-9a-f ]+)` +\|$/gm)];
  assertEquals(rows.length, 6);
  for (const [, value, bytes] of rows) {
    const writer = new ByteWriter();
    writer.varint(Number(value));
    assertEquals(writer.finish().toHex(), bytes?.replaceAll(" ", ""));
  }
});

Deno.test("the worked example in docs/reference/protocol.md matches the vectors", () => {
  const example = DOCUMENT.slice(DOCUMENT.indexOf("## A worked example"));
  const blocks = [...example.matchAll(/```text\n([^]*?)```/g)].map(([, block = ""]) =>
    block.trim().split("\n").map((line) => line.split(" ")[0]).join("")
  );
  const frameOf = (name: string) => VALID_VECTORS.find((vector) => vector.name === name)?.frame.toHex();
  const command = COMMAND_VECTORS.find(({ name }) => name === "put")?.bytes.toHex();
  assertEquals(blocks, [frameOf("PutRequest: put"), command, frameOf("PutResponse: written")]);
});
