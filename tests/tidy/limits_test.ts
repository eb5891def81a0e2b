/** The limits page repeats numbers that the code defines, so a changed limit must change the page too. */
import { assertEquals } from "@std/assert";
import page from "../../docs/reference/limits.md" with { type: "text" };
import * as wire from "../../packraft/mod.ts";
import { MAX_FIELDS } from "../../src/api/etcd/protocol.ts";
import { PAGE_BYTES } from "../../src/api/json/list.ts";
import { PARAMETERS } from "../../src/api/json/schemas.ts";
import { MAX_WATCHED_KEYS } from "../../src/api/kv_connect/limits.ts";
import { MAX_TOKENS } from "../../src/auth/token_file.ts";
import { MAX_SUMMARY_BYTES } from "../../src/calls/job_results.ts";
import {
  MAX_BRANCH_OPERATIONS,
  MAX_SORTED_KEYS,
  MAX_SORTED_VALUE_BYTES,
} from "../../src/calls/history/errors.ts";
import { MIN_CLAIM_TTL_MS } from "../../src/calls/queue_calls.ts";
import { MAX_CONCURRENCY } from "../../src/client/store/queue.ts";
import { MAX_TIMEOUT_MS } from "../../src/client/options.ts";
import { DEFAULT_CLUSTER_TOML, MAX_NODES, parseClusterConfig } from "../../src/config/mod.ts";
import { MAX_V8_DEPTH } from "../../src/encodings/mod.ts";
import { MAX_TTL_MS } from "../../src/formats/input.ts";
import { MAX_RETAINED_BYTES } from "../../src/kv/history/retention.ts";
import { MAX_BACKLOG_BYTES } from "../../src/kv/watch/change_log.ts";
import { MAX_HEADER_BYTES } from "../../src/net/http/fields.ts";
import { MAX_STREAMS } from "../../src/net/http/http2.ts";
import { MAX_CLUSTER_MEMBERS } from "../../src/raft/membership/membership.ts";
import { REQUEST_TIMEOUT_MS } from "../../src/service/replica_reader.ts";
import { MAX_CLIENTS, MAX_RESULTS_PER_CLIENT } from "../../src/state_machine/sessions.ts";

const UNITS: Readonly<Record<string, number>> = {
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  s: 1_000,
  hour: 3_600_000,
  days: 86_400_000,
};
const DEFAULTS = parseClusterConfig(DEFAULT_CLUSTER_TOML, "cluster.toml");
/** Stands for a number that no module exports. */
const ANY = undefined;

/** By section and by the start of a row: the row's first numbers, in bytes or milliseconds. */
const LIMITS: Record<string, Record<string, readonly (number | undefined)[]>> = {
  "Keys and transactions": {
    "Key": [wire.MIN_KEY_BYTES, wire.MAX_KEY_BYTES, wire.MAX_USER_KEY_BYTES],
    "Value": [wire.MAX_VALUE_BYTES],
    "Transaction": [wire.MAX_CHECKS, wire.MAX_MUTATIONS, wire.MAX_COMMAND_BYTES],
    "Range deletes": [wire.MAX_RANGES],
    "Sums": [wire.MAX_SUMS],
    "Read": [wire.MAX_RANGES, wire.MAX_READ_KEYS, wire.MAX_READ_KEY_BYTES],
    "TTL": [MAX_TTL_MS],
    "Database name": [ANY, wire.MAX_DATABASE_NAME_BYTES],
    "Databases that": [wire.MAX_DATABASES],
    "Databases with": [wire.MAX_HISTORIES],
  },
  "Watches, leases and locks": {
    "Keys and ranges": [wire.MAX_WATCHED],
    "Watches": [wire.MAX_SUBSCRIPTIONS],
    "Recent changes": [DEFAULTS.watchBufferBytes],
    "Further changes": [ANY, MAX_BACKLOG_BYTES],
    "Leases, including": [wire.MAX_LEASES],
    "Leases without": [wire.MAX_LEASES_PER_OWNER, wire.MAX_NON_ADMIN_LEASES],
    "TTL": [MIN_CLAIM_TTL_MS, MAX_TIMEOUT_MS],
  },
  "Queues": {
    "A job's message": [wire.MAX_QUEUE_PAYLOAD_BYTES],
    "Queue name": [wire.MAX_QUEUE_KEY_BYTES],
    "Tenant, group or deduplication id": [wire.MAX_GROUP_BYTES],
    "Priority": [wire.MAX_PRIORITY, wire.MAX_PRIORITY],
    "Delay": [wire.MAX_QUEUE_DELAY_MS],
    "Backoff": [wire.MAX_BACKOFF_INTERVALS, wire.MAX_BACKOFF_INTERVAL_MS],
    "`keysIfUndelivered`": [wire.MAX_UNDELIVERED_KEYS],
    "`after.keys`": [wire.MAX_AFTER_KEYS, wire.MAX_AFTER_KEY_BYTES, wire.MAX_TRANSACTION_AFTER_KEYS],
    "Deduplicated": [wire.MAX_DEDUPLICATED_ENQUEUES],
    "Concurrent handlers": [MAX_CONCURRENCY],
    "Lapsed claims": [wire.MAX_LAPSES],
    "Error": [wire.MAX_QUEUE_ERROR_BYTES, MAX_SUMMARY_BYTES],
  },
  "Clients and cluster": {
    "Nodes": [MAX_NODES],
    "Members": [MAX_CLUSTER_MEMBERS],
    "Tokens": [MAX_TOKENS],
    "Client sessions": [MAX_CLIENTS],
    "Results": [MAX_RESULTS_PER_CLIENT],
    "packraft": [wire.MAX_FRAME_BYTES],
  },
  "Connections": {
    "One token's share": [DEFAULTS.limits.tokenPercent],
    "HTTP headers": [MAX_HEADER_BYTES],
    "Wait for a leader": [REQUEST_TIMEOUT_MS],
    "Streams": [MAX_STREAMS],
  },
  "JSON API": {
    "Page": [PARAMETERS.limit.schema.default, PARAMETERS.limit.schema.maximum, PAGE_BYTES],
    "Body that": [ANY, MAX_V8_DEPTH],
  },
  "Deno KV": {
    "Key": [wire.MAX_USER_KEY_BYTES],
    "Transaction": [wire.MAX_CHECKS, wire.MAX_MUTATIONS],
    "Read": [wire.MAX_RANGES],
    "Watch": [MAX_WATCHED_KEYS],
    "Queued job": [
      wire.DENO_QUEUE_LIMITS.payloadBytes,
      wire.DENO_QUEUE_LIMITS.delayMs,
      ANY,
      wire.DENO_QUEUE_LIMITS.backoffIntervalMs,
    ],
  },
  "etcd API": {
    "Values": [wire.MAX_VALUE_BYTES],
    "Operations or comparisons": [MAX_BRANCH_OPERATIONS],
    "Key": [wire.MAX_KEY_BYTES],
    "Operations across": [wire.MAX_TRANSACTION_STEPS, wire.MAX_TRANSACTION_STEPS],
    "Keys compared": [ANY, wire.MAX_COMPARISONS_PER_KEY],
    "Sorting": [MAX_SORTED_KEYS, MAX_SORTED_VALUE_BYTES],
    "Fields": [MAX_FIELDS],
    "Changes compacted": [MAX_RETAINED_BYTES],
  },
  "Custom state machines": {
    "Name": [ANY, wire.MAX_MACHINE_NAME_BYTES],
    "Command": [wire.MAX_COMMAND_BYTES],
    "Snapshot page": [wire.MAX_PAGE_BYTES],
    "Result": [wire.MAX_RESULT_BYTES],
    "Query,": [wire.MAX_QUERY_BYTES],
    "Query of": [wire.MAX_SUBSCRIPTION_QUERY_BYTES],
    "Feature levels": [wire.MAX_LEVELS, wire.MAX_VERSION_BYTES],
  },
};

function readNumbers(heading: string, row: string): number[] {
  const section = page.split(/^## /m).find((part) => part.startsWith(`${heading}\n`)) ?? "";
  const cell = section.split("\n").find((line) => line.startsWith(`| ${row}`))?.split("|")[2] ?? "";
  return [...cell.matchAll(/(\d[\d,.]*)(?: (\w+))?/g)]
    .map(([, digits = "", unit = ""]) => Number(digits.replaceAll(",", "")) * (UNITS[unit] ?? 1));
}

Deno.test("docs/reference/limits.md has the numbers that the code enforces", () => {
  for (const [heading, rows] of Object.entries(LIMITS)) {
    for (const [row, expected] of Object.entries(rows)) {
      const numbers = readNumbers(heading, row);
      const documented = expected.map((limit, index) => limit === ANY ? ANY : numbers[index]);
      assertEquals(documented, expected, `${heading}: ${row}`);
    }
  }
});
