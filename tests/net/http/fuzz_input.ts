/**
 * Generates valid HTTP conversations, and corrupts their structure or their bytes.
 *
 * @module
 */
import { concat } from "@std/bytes";
import { ERROR, FLAG, MAX_U31, SETTING } from "../../../src/net/http/http2_frames.ts";
import type { Random } from "../../../sim/platform/mod.ts";
import { PING_FRAME, PREFACE } from "../../support/api/http2_frames.ts";
import { field, raw, setting, u32, windowUpdate, zeros } from "./raw_frames.ts";

const PATHS = ["/echo", "/early", "/slow", "/large", "/watch", "/duplex"];
const NUMBERS = [0, 1, 2, 3, 255, 16_384, 65_535, MAX_U31, MAX_U31 + 1, 2 ** 32 - 1];
const NAMES = [
  "content-length",
  "transfer-encoding",
  "connection",
  "expect",
  "upgrade",
  "host",
  "te",
  ":path",
  "A ",
];
const VALUES = [
  "",
  "0",
  "7",
  "-1",
  "999999999999",
  "chunked",
  "close",
  "upgrade",
  "100-continue",
  "a\nb",
  "\0",
];
/** Insertions, references, size updates, Huffman strings, a huge integer and a bomb. */
const HPACK = [
  "4001610162",
  "be",
  "c0",
  "20",
  "3fe11f",
  "5886a8eb10649cbf",
  "0481ff",
  "ffffffff7f",
  "90".repeat(1_200),
];
const WIDE_BYTES = 2 ** 24;
const encoder = new TextEncoder();

export interface Conversation {
  readonly isHttp2: boolean;
  /** "structure" inserts, removes, repeats or swaps whole frames or lines. */
  readonly corruption: "none" | "structure" | "bytes";
  /** The stream ids of the requests that the client does not cancel. For HTTP/1.1, only their number matters. */
  readonly requestIds: readonly number[];
  /** In HTTP/2, they end by opening the windows and sending a PING. */
  readonly bytes: Uint8Array;
}

export function generateConversation(random: Random): Conversation {
  const isHttp2 = random.chance(0.6);
  const corruption = random.pick(["none", "structure", "structure", "bytes"] as const);
  const requests = Array.from({ length: 1 + random.below(6) }, (_, i) => generateRequest(random, 2 * i + 1));
  const units = isHttp2
    ? interleave(random, requests.map((request) => toFrames(random, request)))
    : requests.flatMap(toLines).map((line): Uint8Array => encoder.encode(line));
  for (let edits = corruption === "structure" ? 1 + random.below(3) : 0; edits > 0; edits--) {
    const from = random.below(units.length);
    const to = random.below(units.length + 1);
    const inserted = random.pick([
      () => [isHttp2 ? generateFrame(random) : generateLine(random)],
      () => units.slice(from, from + 1),
      () => units.splice(from, 1).slice(random.below(2)),
    ])();
    units.splice(to, 0, ...inserted);
  }
  if (isHttp2) {
    const windowBytes = random.pick([0, 10, WIDE_BYTES]);
    units.unshift(PREFACE, setting(SETTING.initialWindowSize, windowBytes));
    // SETTINGS wakes every stream, which would hide a WINDOW_UPDATE that fails to.
    if (windowBytes < WIDE_BYTES) units.push(setting(SETTING.initialWindowSize, WIDE_BYTES));
    units.push(windowUpdate(0, WIDE_BYTES), PING_FRAME);
  }
  for (let edits = corruption === "bytes" ? 1 + random.below(3) : 0; edits > 0; edits--) {
    const index = random.below(units.length);
    const unit = units[index]!;
    const at = random.below(Math.min(unit.length, 64)); // the rest is mostly content
    units[index] = at > 0 && random.chance(0.3)
      ? unit.subarray(0, at)
      : unit.with(at, unit[at]! ^ 1 << random.below(8));
  }
  const requestIds = requests.filter(({ isCancelled }) => !(isHttp2 && isCancelled)).map(({ id }) => id);
  return { isHttp2, corruption, requestIds, bytes: concat(units) };
}

function generateRequest(random: Random, id: number) {
  const chunkSizes: number[] = random.chance(0.005)
    ? Array(4).fill(16_000) // nearly the whole initial window
    : Array.from({ length: random.below(4) }, () => 1 + random.below(200));
  const hasLength = random.chance(0.5);
  const fields = Object.entries({
    host: "localhost",
    ...random.chance(0.6) && { authorization: "x" },
    ...hasLength && { "content-length": `${chunkSizes.reduce((sum, size) => sum + size, 0)}` },
  });
  const method = random.pick(["GET", "POST", "PUT", "HEAD"]);
  const path = random.pick(PATHS);
  const hasTrailers = random.chance(0.2);
  const isCancelled = random.chance(0.15);
  return { id, method, path, fields, chunkSizes, hasLength, hasTrailers, isCancelled };
}

type Request = ReturnType<typeof generateRequest>;

function toLines({ method, path, fields, chunkSizes, hasLength, hasTrailers }: Request): string[] {
  const head = [`${method} ${path} HTTP/1.1\r\n`, ...fields.map(([name, value]) => `${name}: ${value}\r\n`)];
  if (hasLength) return [...head, "\r\n", ...chunkSizes.map((size) => "x".repeat(size))];
  const chunks = chunkSizes.flatMap((size) => [size.toString(16), "x".repeat(size)]);
  const rest = ["transfer-encoding: chunked", "", ...chunks, "0", ...hasTrailers ? ["a: b"] : [], ""];
  return [...head, ...rest.map((line) => `${line}\r\n`)];
}

/** The frames of each group must be contiguous. */
function toFrames(random: Random, request: Request): Uint8Array[][] {
  const { id, method, path, fields, chunkSizes, hasTrailers, isCancelled } = request;
  const block = `86${field(":method", method)}${field(":path", path)}4001610162be5886a8eb10649cbf` +
    fields.map(([name, value]) => field(name, value)).join("");
  const split = 2 * random.below(block.length / 2);
  const flags = chunkSizes.length === 0 && !hasTrailers ? FLAG.endStream : 0;
  const groups = [
    random.chance(0.7) ? [raw("headers", flags | FLAG.endHeaders, id, block)] : [
      raw("headers", flags | FLAG.priority, id, zeros(5) + block.slice(0, split)),
      raw("continuation", FLAG.endHeaders, id, block.slice(split)),
    ],
    ...chunkSizes.map((size) => [
      random.chance(0.8)
        ? raw("data", 0, id, zeros(size))
        : raw("data", FLAG.padded, id, `03${zeros(size + 3)}`),
    ]),
  ];
  if (hasTrailers) groups.push([raw("headers", FLAG.endHeaders | FLAG.endStream, id, "be")]);
  else if (flags === 0) groups.push([raw("data", FLAG.endStream, id)]);
  groups.push([windowUpdate(id, 1 + random.below(100))]);
  if (isCancelled) {
    groups.splice(1 + random.below(groups.length), Infinity, [raw("rstStream", 0, id, u32(ERROR.cancel))]);
  }
  return groups;
}

/** Streams open in the order of their ids. */
function interleave(random: Random, streams: Uint8Array[][][]): Uint8Array[] {
  const frames = [];
  for (let openCount = 0; streams.some((groups) => groups.length > 0);) {
    const index = random.below(openCount + 1);
    if (index === openCount && index < streams.length) openCount++;
    frames.push(...streams[index]?.shift() ?? []);
  }
  return frames;
}

function generateFrame(random: Random): Uint8Array {
  const id = random.pick([0, 1, 1, 1, 2, 3, 5, 13]);
  const flags = random.below(64);
  const number = random.pick(NUMBERS);
  const headers = (hex: string) =>
    raw("headers", FLAG.endHeaders | flags & FLAG.endStream, id, `828684${hex}`);
  return random.pick([
    () => raw(random.below(12), flags, id, u32(number).repeat(3).slice(2 * random.below(13))),
    () => raw("data", flags, id, zeros(random.pick([0, 1, 16_384]))),
    () => raw("rstStream", 0, id, u32(number)),
    () => raw("goAway", 0, 0, u32(number).repeat(2)),
    () => setting(random.below(8), number),
    () => windowUpdate(id, number),
    () => headers(random.pick(HPACK) + random.pick(HPACK)),
    () => headers(field(random.pick(NAMES), random.pick(VALUES))),
  ])();
}

function generateLine(random: Random): Uint8Array {
  const line = random.chance(0.8) ? `${random.pick(NAMES)}: ${random.pick(VALUES)}` : random.pick([
    "GET /watch HTTP/1.0\r\n",
    "CONNECT a:1 HTTP/1.1",
    "ffffffffffff",
    "x".repeat(66_000),
    "",
  ]);
  return encoder.encode(`${line}\r\n`);
}
