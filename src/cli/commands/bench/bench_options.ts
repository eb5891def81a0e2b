/**
 * The options of `drafty bench`, read from its arguments.
 *
 * @module
 */
import { MAX_VALUE_BYTES } from "../../../../packraft/mod.ts";
import {
  connectionsFor,
  leastConnectionsFor,
  MAX_KEYS,
  type Work,
  WORKS,
  WRITES_PER_CLIENT,
} from "./load/mod.ts";
import { MAX_VALUE_BYTES as MAX_KV_VALUE_BYTES, type ServerAddress } from "../../../client/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { addressPlatform } from "../client/client_tls.ts";
import { type Credentials, credentialsOf } from "../client/credentials.ts";
import { UsageError } from "../../errors.ts";
import { serverAddress, wholeNumber } from "../../values.ts";

const DEFAULT_WORKS: readonly Work[] = ["put", "get"];
const DEFAULT_INFLIGHT: readonly number[] = [1, 16, 64, 256];
const DEFAULT_VALUE_BYTES = 256;
const DEFAULT_KEYS = 10_000;
const DEFAULT_SECONDS = 3;
const MAX_INFLIGHT = 16_384;
const MAX_CONNECTIONS = 1_024;
const MIN_SECONDS = 0.1;
const MAX_SECONDS = 86_400;
/** These would have no effect, and people would take the figures for those of what they have asked for. */
const NOT_WITH_CONNECT = ["server", "token-file", "insecure", "one-shot", "connections", ...WORKS];

/** One of the loads. */
export interface Workload {
  readonly work: Work;
  readonly inflight: number;
  readonly connections: number;
}

export interface BenchOptions {
  /** The loads in their order. */
  readonly workloads: readonly Workload[];
  readonly valueBytes: number;
  readonly keys: number;
  readonly seconds: number;
  readonly oneShot: boolean;
  /** The addresses of the cluster to load. Undefined if the command starts one. */
  readonly servers: readonly ServerAddress[] | undefined;
  /** Who asks that cluster. */
  readonly credentials: Credentials;
  readonly isJson: boolean;
}

export function benchOptionsOf(given: Arguments): BenchOptions {
  const [extra] = given.positionals;
  if (extra !== undefined) throw new UsageError(`unexpected "${extra}"; bench takes options only`);
  const isConnect = given.flags.has("connect");
  const clash = NOT_WITH_CONNECT.find((name) => given.flags.has(name) || given.values.has(name));
  if (isConnect && clash !== undefined) {
    throw new UsageError(
      `--${clash} does not go with --connect, which has its own nodes, clients and loads; leave one out`,
    );
  }
  const maxValueBytes = isConnect ? MAX_KV_VALUE_BYTES : MAX_VALUE_BYTES;
  const asked = WORKS.filter((work) => given.flags.has(work));
  const works = asked.length === 0 ? DEFAULT_WORKS : asked;
  const inflights = inflightOf(given.values.get("inflight"));
  const connections = numberOf(given, "connections", 1, MAX_CONNECTIONS);
  const workloads = works.flatMap((work) =>
    inflights.map((inflight) => ({
      work,
      inflight,
      connections: connectionsOf(connections, work, inflight),
    }))
  );
  return {
    workloads,
    valueBytes: numberOf(given, "value-bytes", 0, maxValueBytes) ?? DEFAULT_VALUE_BYTES,
    keys: numberOf(given, "keys", 1, MAX_KEYS) ?? DEFAULT_KEYS,
    seconds: secondsOf(given.values.get("seconds")),
    oneShot: given.flags.has("one-shot"),
    servers: given.values.get("server")?.split(",").map((text) => serverAddress("server", text)),
    credentials: {
      ...credentialsOf(given),
      platform: addressPlatform(given),
      insecure: given.flags.has("insecure"),
    },
    isJson: given.flags.has("json"),
  };
}

function inflightOf(text: string | undefined): readonly number[] {
  return text?.split(",").map((part) => wholeNumber("inflight", part, 1, MAX_INFLIGHT)) ?? DEFAULT_INFLIGHT;
}

function connectionsOf(asked: number | undefined, work: Work, inflight: number): number {
  const connections = asked ?? connectionsFor(inflight);
  const least = leastConnectionsFor(inflight);
  if (work !== "get" && connections < least) {
    throw new UsageError(
      `--connections ${connections} is too few for ${inflight} writes in flight, of which one carries ` +
        `${WRITES_PER_CLIENT}; give at least ${least}`,
    );
  }
  return Math.min(connections, inflight);
}

function secondsOf(text: string | undefined): number {
  if (text === undefined) return DEFAULT_SECONDS;
  const seconds = /^\d{1,5}(\.\d{1,3})?$/.test(text) ? Number(text) : NaN;
  if (seconds >= MIN_SECONDS && seconds <= MAX_SECONDS) return seconds;
  throw new UsageError(
    `--seconds ${text} is not a number of seconds from ${MIN_SECONDS} to ${MAX_SECONDS}; give one such as 5 or 0.5`,
  );
}

function numberOf(given: Arguments, option: string, min: number, max: number): number | undefined {
  const text = given.values.get(option);
  return text === undefined ? undefined : wholeNumber(option, text, min, max);
}
