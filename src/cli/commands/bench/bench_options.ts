/**
 * Parses the options of `drafty bench`.
 *
 * @module
 */
import { MAX_VALUE_BYTES } from "../../../../packraft/mod.ts";
import { durationToMs } from "../../../formats/input.ts";
import { type Arguments, flag, option, toFlag } from "../../arguments.ts";
import { UsageError } from "../../errors.ts";
import { CLIENT_OPTIONS, CREDENTIAL_OPTIONS } from "../../options.ts";
import { integer, listOf, rejectValue } from "../../values.ts";
import { addressPlatform } from "../client/client_tls.ts";
import { loadCredentials } from "../client/credentials.ts";
import {
  defaultConnections,
  LOAD_OPERATIONS,
  type LoadOperation,
  MAX_KEYS,
  minConnections,
  WRITES_PER_CLIENT,
} from "./load/mod.ts";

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

export type BenchOptions = ReturnType<typeof parseBenchOptions>;

export const BENCH_OPTIONS = {
  put: flag("benchmark writes (default: writes, then reads)"),
  get: flag("benchmark linearizable reads"),
  mixed: flag("alternate writes and reads"),
  inflight: option(
    "N[,N...]",
    "concurrent requests (default: 1,16,64,256)",
    listOf(integer(1, MAX_INFLIGHT)),
  ),
  connections: option(
    "N",
    "number of connections (default: 1, or 4 from 128 concurrent requests)",
    integer(1, MAX_CONNECTIONS),
  ),
  valueBytes: option("N", "value size (default: 256)", integer(0, MAX_VALUE_BYTES)),
  keys: option("N", "number of distinct keys (default: 10000)", integer(1, MAX_KEYS)),
  seconds: option("S", "duration of each workload (default: 3)", parseSeconds),
  oneShot: flag("open a new connection for every request"),
  server: { ...CLIENT_OPTIONS.server, summary: "use this cluster, not a temporary one", variable: undefined },
  ...CREDENTIAL_OPTIONS,
  json: flag("print a JSON array with one object per workload"),
};

export function parseBenchOptions(args: Arguments<typeof BENCH_OPTIONS>) {
  const unused = Object.keys(CREDENTIAL_OPTIONS).find((name) => name in args && args.server === undefined);
  if (unused !== undefined) throw new UsageError(`${toFlag(unused)} requires --server`);
  const requested = LOAD_OPERATIONS.filter((operation) => args[operation]);
  const operations = requested.length === 0 ? DEFAULT_OPERATIONS : requested;
  const { inflight: inflights = DEFAULT_INFLIGHT, connections } = args;
  const workloads = operations.flatMap((operation) =>
    inflights.map((inflight) => ({
      operation,
      inflight,
      connections: chooseConnections(connections, operation, inflight),
    }))
  );
  return {
    workloads,
    valueBytes: args.valueBytes ?? DEFAULT_VALUE_BYTES,
    keys: args.keys ?? DEFAULT_KEYS,
    seconds: args.seconds ?? DEFAULT_SECONDS,
    oneShot: args.oneShot === true,
    /** The addresses of the cluster to measure, or undefined to start a temporary cluster. */
    servers: args.server,
    credentials: { ...loadCredentials(args), platform: addressPlatform(args), insecure: args.insecure },
    isJson: args.json === true,
  };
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

function parseSeconds(text: string, source: string): number {
  const seconds = durationToMs(`${text}s`) / 1_000;
  if (/\d$/.test(text) && seconds >= MIN_SECONDS && seconds <= MAX_SECONDS) return seconds;
  rejectValue(text, source, `a number from ${MIN_SECONDS} to ${MAX_SECONDS}`);
}
