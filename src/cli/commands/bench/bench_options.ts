/**
 * Parses the options of `drafty bench`.
 *
 * @module
 */
import { MAX_VALUE_BYTES } from "../../../../packraft/mod.ts";
import {
  defaultConnections,
  LOAD_OPERATIONS,
  type LoadOperation,
  MAX_KEYS,
  minConnections,
  WRITES_PER_CLIENT,
} from "./load/mod.ts";
import type { ServerAddress } from "../../../client/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { addressPlatform } from "../client/client_tls.ts";
import { type Credentials, loadCredentials } from "../client/credentials.ts";
import { UsageError } from "../../errors.ts";
import { parseInteger, parseIntegerOption, parseServerAddress } from "../../values.ts";

const DEFAULT_OPERATIONS: readonly LoadOperation[] = ["put", "get"];
const DEFAULT_INFLIGHT: readonly number[] = [1, 16, 64, 256];
const DEFAULT_VALUE_BYTES = 256;
const DEFAULT_KEYS = 10_000;
const DEFAULT_SECONDS = 3;
const MAX_INFLIGHT = 16_384;
const MAX_CONNECTIONS = 1_024;
const MIN_SECONDS = 0.1;
const MAX_SECONDS = 86_400;

export interface Workload {
  readonly operation: LoadOperation;
  readonly inflight: number;
  readonly connections: number;
}

export interface BenchOptions {
  readonly workloads: readonly Workload[];
  readonly valueBytes: number;
  readonly keys: number;
  readonly seconds: number;
  readonly oneShot: boolean;
  /** The cluster to benchmark; undefined to start a temporary one. */
  readonly servers: readonly ServerAddress[] | undefined;
  readonly credentials: Credentials;
  readonly isJson: boolean;
}

export function parseBenchOptions(args: Arguments): BenchOptions {
  const [extra] = args.positionals;
  if (extra !== undefined) throw new UsageError(`unexpected argument "${extra}"; bench takes only options`);
  const requested = LOAD_OPERATIONS.filter((operation) => args.flags.has(operation));
  const operations = requested.length === 0 ? DEFAULT_OPERATIONS : requested;
  const inflights = parseInflight(args.values.get("inflight"));
  const connections = parseIntegerOption(args, "connections", 1, MAX_CONNECTIONS);
  const workloads = operations.flatMap((operation) =>
    inflights.map((inflight) => ({
      operation,
      inflight,
      connections: chooseConnections(connections, operation, inflight),
    }))
  );
  return {
    workloads,
    valueBytes: parseIntegerOption(args, "value-bytes", 0, MAX_VALUE_BYTES) ?? DEFAULT_VALUE_BYTES,
    keys: parseIntegerOption(args, "keys", 1, MAX_KEYS) ?? DEFAULT_KEYS,
    seconds: parseSeconds(args.values.get("seconds")),
    oneShot: args.flags.has("one-shot"),
    servers: args.values.get("server")?.split(",").map((text) => parseServerAddress("server", text)),
    credentials: {
      ...loadCredentials(args),
      platform: addressPlatform(args),
      insecure: args.flags.has("insecure"),
    },
    isJson: args.flags.has("json"),
  };
}

function parseInflight(text: string | undefined): readonly number[] {
  return text?.split(",").map((part) => parseInteger("inflight", part, 1, MAX_INFLIGHT)) ?? DEFAULT_INFLIGHT;
}

function chooseConnections(
  requested: number | undefined,
  operation: LoadOperation,
  inflight: number,
): number {
  const connections = requested ?? defaultConnections(inflight);
  const min = minConnections(inflight);
  if (operation !== "get" && connections < min) {
    throw new UsageError(
      `--connections ${connections} is too low for ${inflight} concurrent writes (limit: ` +
        `${WRITES_PER_CLIENT} per connection); use at least ${min}`,
    );
  }
  return Math.min(connections, inflight);
}

function parseSeconds(text: string | undefined): number {
  if (text === undefined) return DEFAULT_SECONDS;
  const seconds = /^\d{1,5}(\.\d{1,3})?$/.test(text) ? Number(text) : NaN;
  if (seconds >= MIN_SECONDS && seconds <= MAX_SECONDS) return seconds;
  throw new UsageError(
    `invalid --seconds ${text}: expected a number from ${MIN_SECONDS} to ${MAX_SECONDS}`,
  );
}
