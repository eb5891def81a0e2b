/** RFC 9113 section by section, and the decoding errors of RFC 7541. The server echoes each request's body. */
import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { MAX_STREAMS } from "../../../src/net/http/http2.ts";
import { ERROR, FLAG, MAX_U31, PREFACE as MAGIC, SETTING } from "../../../src/net/http/http2_frames.ts";
import { PING_FRAME, PREFACE } from "../../support/api/http2_frames.ts";
import { field, raw, setting, u32, windowUpdate, zeros } from "./raw_frames.ts";
import { VirtualServer } from "../../support/api/virtual_server.ts";

const { ack, endStream, endHeaders, padded, priority } = FLAG;
const END = endStream | endHeaders;
/** Entries of the static table: GET, http and /. */
const METHOD = "82";
const SCHEME = "86";
const PATH = "84";
const GET = METHOD + SCHEME + PATH;
const CONNECT = field(":method", "CONNECT") + field(":authority", "a:1");
/** Adds "a: b" to the dynamic table, and refers to its newest entry. */
const INSERT = "4001610162";
const NEWEST = "be";
const RESERVED_BIT = 2 ** 31;

const request = (block = GET, id = 1) => raw("headers", END, id, block);
const withField = (name: string, value: string) => request(GET + field(name, value));
const open = (fields = "", id = 1) => raw("headers", endHeaders, id, GET + fields);
const data = (byteCount: number, flags = 0) => raw("data", flags, 1, zeros(byteCount));
const reset = (id = 1, code: number = ERROR.cancel) => raw("rstStream", 0, id, u32(code));
const initialWindow = (...values: number[]) => setting(SETTING.initialWindowSize, ...values);
const dependency = (id: number) => `${u32(id)}10`;
const OPEN_BLOCK = raw("headers", endStream, 1, METHOD);
const POST = concat([open(), data(5, endStream)]);

const OK = "1 headers 200 end";
const STARTED = "1 headers 200";
const ECHOED = [STARTED, "1 data 5 end"];
const MALFORMED = "1 reset protocolError";
const STREAM_CLOSED = "1 reset streamClosed";
const PROTOCOL_ERROR = "goaway protocolError";
const FRAME_SIZE_ERROR = "goaway frameSizeError";
const FLOW_CONTROL_ERROR = "goaway flowControlError";
const COMPRESSION_ERROR = "goaway compressionError";
const HALF_CLOSED = [initialWindow(0), POST, STARTED];

/** The frames that the client sends, and descriptions of all that it must receive at that point. */
type Script = readonly (Uint8Array | string)[];

function each<Item>(name: string, items: readonly Item[], create: (item: Item) => Script) {
  return Object.fromEntries(items.map((item) => [`${name} ${JSON.stringify(item)}`, create(item)]));
}

/** These include the preface, SETTINGS and the connection window. */
const SERVER_PREFACE = ["0 settings", "0 window 4128769"];
const CONNECTION_START: Record<string, Script> = {
  "3.4: a valid preface": [PREFACE, ...SERVER_PREFACE, "0 settings ack"],
  "3.4: an invalid preface": [MAGIC.with(20, 0), ...SERVER_PREFACE, PROTOCOL_ERROR],
  "3.4: no SETTINGS": [MAGIC, PING_FRAME, ...SERVER_PREFACE, PROTOCOL_ERROR],
  "3.4: only a SETTINGS ACK": [MAGIC, raw("settings", ack, 0), ...SERVER_PREFACE, PROTOCOL_ERROR],
  "6.5.3: each SETTINGS is acknowledged, but no ACK": [
    PREFACE,
    ...SERVER_PREFACE,
    "0 settings ack",
    raw("settings", ack, 0),
    initialWindow(1),
    "0 settings ack",
  ],
};

const HTTP2: Record<string, Script> = {
  "4.1: unknown flags": [raw("headers", END | 0xd2, 1, GET), OK],
  "4.1: the reserved bit": [request(GET, RESERVED_BIT + 1), OK],
  "4.2: the largest frame": [open(), data(16_384, endStream), STARTED, "1 data 16384 end"],
  ...each(
    "4.2: an oversized",
    ["data", "headers", 99] as const,
    (type) => [open(), raw(type, 0, 1, zeros(16_385)).subarray(0, 9), FRAME_SIZE_ERROR],
  ),
  "4.2: no space for the pad length": [open(), data(0, padded), FRAME_SIZE_ERROR],
  "4.2: no space for the priority": [raw("headers", END | priority, 1, GET), FRAME_SIZE_ERROR],
  ...each(
    "4.3: a block interrupted by",
    ["data", "headers", "priority", 99] as const,
    (type) => [OPEN_BLOCK, raw(type, 0, 1, zeros(5)), PROTOCOL_ERROR],
  ),
  "4.3: a rejected block updates the table": [
    request(INSERT),
    MALFORMED,
    request(GET + NEWEST, 3),
    "3 headers 200 end",
  ],
  "4.3.1: a smaller table": [setting(SETTING.headerTableSize, 0), request(), OK],

  ...each(
    "5.1: an idle stream receives",
    ["data", "rstStream", "windowUpdate", "continuation"] as const,
    (type) => [raw(type, 0, 1, u32(1)), PROTOCOL_ERROR],
  ),
  "5.1: DATA on a half-closed stream": [...HALF_CLOSED, data(1), STREAM_CLOSED],
  "5.1: HEADERS on a half-closed stream": [...HALF_CLOSED, request(), STREAM_CLOSED],
  "5.1: PRIORITY on a half-closed stream": [...HALF_CLOSED, raw("priority", 0, 1, dependency(0))],
  "5.1: DATA after the client's reset": [open(), reset(), data(1), data(1), STREAM_CLOSED],
  "5.1: frames after the server's reset": [open(PATH), MALFORMED, data(1), request(INSERT), reset()],
  "5.1: DATA on a closed stream": [request(), OK, data(1), STREAM_CLOSED],
  "5.1: late control frames on a closed stream": [request(), OK, windowUpdate(1, 1), reset()],
  "5.1.1: an even id": [request(GET, 2), PROTOCOL_ERROR],
  "5.1.1: a reused id": [request(), OK, request(), PROTOCOL_ERROR],
  "5.1.1: a lower id": [open("", 3), request(), PROTOCOL_ERROR],
  "5.1.1: the highest id": [request(GET, MAX_U31), `${MAX_U31} headers 200 end`],
  "5.1.2: a stream beyond the limit": [
    ...Array.from({ length: MAX_STREAMS + 1 }, (_, i) => open("", 2 * i + 1)),
    `${2 * MAX_STREAMS + 1} reset refusedStream`,
    reset(),
    request(GET, 9_999),
    "9999 headers 200 end",
  ],
  "5.3: HEADERS that depends on itself": [raw("headers", END | priority, 1, dependency(1) + GET), MALFORMED],
  "5.3: PRIORITY that depends on itself": [open(), raw("priority", 0, 1, dependency(1)), MALFORMED],
  "5.4.1: a request after a connection error": [data(1), request(), PROTOCOL_ERROR],
  "5.4.2: a stream error spares other streams": [
    open(),
    request("", 3),
    "3 reset protocolError",
    data(5, endStream),
    ...ECHOED,
  ],
  "5.5: unknown frame types": [raw(99, 0xff, 0), raw(99, 0, 7, "01"), request(), OK],

  "6.1: DATA on stream 0": [raw("data", 0, 0), PROTOCOL_ERROR],
  "6.1: padding": [
    open(field("content-length", "5")),
    raw("data", padded | endStream, 1, `02${zeros(7)}`),
    ...ECHOED,
  ],
  "6.1: only padding": [open(), raw("data", padded | endStream, 1, "0100"), OK],
  "6.1: too much padding": [open(), raw("data", padded, 1, "0200"), PROTOCOL_ERROR],
  "6.2: HEADERS on stream 0": [request(GET, 0), PROTOCOL_ERROR],
  "6.2: padding and priority": [raw("headers", END | padded | priority, 1, `01${dependency(0)}${GET}00`), OK],
  "6.2: too much padding": [raw("headers", END | padded, 1, `04${GET}`), PROTOCOL_ERROR],
  "6.2: padding that overlaps the priority": [
    raw("headers", END | padded | priority, 1, `01${dependency(0)}`),
    PROTOCOL_ERROR,
  ],
  "6.3: PRIORITY on stream 0": [raw("priority", 0, 0, dependency(1)), PROTOCOL_ERROR],
  "6.3: a wrong length": [open(), raw("priority", 0, 1, zeros(4)), "1 reset frameSizeError"],
  "6.3: PRIORITY opens no stream": [raw("priority", 0, 3, dependency(0)), request(), OK],
  "6.4: RST_STREAM on stream 0": [reset(0), PROTOCOL_ERROR],
  "6.4: a wrong length": [open(), raw("rstStream", 0, 1, zeros(3)), FRAME_SIZE_ERROR],
  "6.4: a reset stops the response": [...HALF_CLOSED, reset(), initialWindow(9)],
  "6.5: SETTINGS on a stream": [raw("settings", 0, 1), PROTOCOL_ERROR],
  "6.5: a wrong length": [raw("settings", 0, 0, zeros(5)), FRAME_SIZE_ERROR],
  "6.5: an ACK with a payload": [raw("settings", ack, 0, zeros(6)), FRAME_SIZE_ERROR],
  "6.5.2: an invalid ENABLE_PUSH": [setting(SETTING.enablePush, 2), PROTOCOL_ERROR],
  "6.5.2: an invalid INITIAL_WINDOW_SIZE": [initialWindow(MAX_U31 + 1), FLOW_CONTROL_ERROR],
  ...each(
    "6.5.2: MAX_FRAME_SIZE",
    [16_383, 2 ** 24],
    (size) => [setting(SETTING.maxFrameSize, size), PROTOCOL_ERROR],
  ),
  "6.5.2: extreme and unknown settings": [
    setting(SETTING.maxFrameSize, 16_384, 2 ** 24 - 1),
    setting(SETTING.maxConcurrentStreams, 0),
    setting(0xffff, 9),
    request(),
    OK,
  ],
  "6.5.3: the last value applies": [initialWindow(100, 1), POST, STARTED, "1 data 1"],
  "6.6 and 8.4: PUSH_PROMISE": [open(), raw("pushPromise", endHeaders, 1, u32(2) + GET), PROTOCOL_ERROR],
  "6.7: PING": [raw("ping", 0, 0, "0123456789abcdef"), "ping 0123456789abcdef"],
  "6.7: an ACK": [raw("ping", ack, 0, zeros(8))],
  "6.7: PING on a stream": [raw("ping", 0, 1, zeros(8)), PROTOCOL_ERROR],
  "6.7: a wrong length": [raw("ping", 0, 0, zeros(9)), FRAME_SIZE_ERROR],
  "6.8: GOAWAY on a stream": [raw("goAway", 0, 1, zeros(8)), PROTOCOL_ERROR],
  "6.8: a wrong length": [raw("goAway", 0, 0, zeros(7)), FRAME_SIZE_ERROR],
  "6.8: only open streams complete": [
    open(),
    raw("goAway", 0, 0, zeros(9)),
    "goaway noError",
    request(GET, 3),
    data(5, endStream),
    ...ECHOED,
  ],
  "6.9: no increment for the connection": [windowUpdate(0, 0), PROTOCOL_ERROR],
  "6.9: no increment for a stream": [open(), windowUpdate(1, 0), MALFORMED],
  "6.9: a wrong length": [raw("windowUpdate", 0, 0, zeros(3)), FRAME_SIZE_ERROR],
  "6.9: the reserved bit": [...HALF_CLOSED, windowUpdate(1, RESERVED_BIT + 2), "1 data 2"],
  "6.9.1: HEADERS needs no window": [initialWindow(0), request(), OK],
  "6.9.1: the connection window": [
    initialWindow(MAX_U31),
    open(),
    ...Array(4).fill(data(16_384)),
    data(0, endStream),
    STARTED,
    ...Array(3).fill("1 data 16384"),
    "1 data 16383",
    windowUpdate(0, 1),
    "1 data 1 end",
  ],
  "6.9.1: the largest window": [windowUpdate(0, MAX_U31 - 65_535)],
  "6.9.1: connection window overflow": [windowUpdate(0, MAX_U31 - 65_534), FLOW_CONTROL_ERROR],
  "6.9.1: stream window overflow": [open(), windowUpdate(1, MAX_U31), "1 reset flowControlError"],
  "6.9.2: a window grows, then becomes negative": [
    ...HALF_CLOSED,
    initialWindow(3),
    "1 data 3",
    initialWindow(1),
    windowUpdate(1, 3),
    "1 data 1",
  ],
  "6.9.2: overflow through SETTINGS": [
    open(),
    windowUpdate(1, 1),
    initialWindow(MAX_U31),
    FLOW_CONTROL_ERROR,
  ],
  "6.10: a field split across frames": [
    OPEN_BLOCK,
    raw("continuation", 0, 1, `${SCHEME}0401`),
    raw("continuation", endHeaders, 1, "2f"),
    OK,
  ],
  "6.10: CONTINUATION after END_HEADERS": [open(), raw("continuation", endHeaders, 1), PROTOCOL_ERROR],
  ...each(
    "6.10: CONTINUATION on stream",
    [0, 3],
    (id) => [OPEN_BLOCK, raw("continuation", endHeaders, id), PROTOCOL_ERROR],
  ),
  "7: unknown error codes": [open(), reset(1, 99), raw("goAway", 0, 0, u32(0) + u32(99)), "goaway noError"],

  "8.1: trailers": [open(), data(5), request(INSERT), ...ECHOED],
  "8.1: trailers without END_STREAM": [open(), raw("headers", endHeaders, 1, INSERT), MALFORMED],
  "8.1: a pseudo-header in trailers": [open(), request(PATH), MALFORMED],
  "8.1: an interim response": [
    open(field("expect", "100-continue")),
    "1 headers 100",
    data(5, endStream),
    ...ECHOED,
  ],
  ...each(
    "8.1.1: five bytes with Content-Length",
    ["0", "4", "6", "+5", "5, 5", ""],
    (length) => [open(field("content-length", length)), data(5, endStream), MALFORMED],
  ),
  "8.1.1: a missing body": [withField("content-length", "1"), MALFORMED],
  "8.1.1: trailers after a short body": [open(field("content-length", "1")), request(INSERT), MALFORMED],
  "8.1.1: the response to HEAD": [
    raw("headers", endHeaders, 1, field(":method", "HEAD") + SCHEME + PATH),
    data(5, endStream),
    OK,
  ],
  ...each(
    "8.2.1: the name",
    ["", "A", "a b", "a:b", "a\n", "\0", "é"],
    (name) => [withField(name, "b"), MALFORMED],
  ),
  ...each(
    "8.2.1: the value",
    ["\0", "a\rb", "a\n", " a", "a\t"],
    (value) => [withField("a", value), MALFORMED],
  ),
  ...each("8.2.1: the valid value", ["", "a \tb", "é"], (value) => [withField("a", value), OK]),
  ...each("8.2.2: the field", [
    "connection",
    "keep-alive",
    "proxy-connection",
    "transfer-encoding",
    "upgrade",
    "te",
  ], (name) => [withField(name, "chunked"), MALFORMED]),
  "8.2.2: TE: trailers": [withField("te", "trailers"), OK],
  "8.2.3: several cookies": [request(GET + field("cookie", "a=b").repeat(2)), OK],
  ...each(
    "8.3: the pseudo-header",
    [":a", ":status", ":protocol"],
    (name) => [withField(name, "200"), MALFORMED],
  ),
  "8.3: a late pseudo-header": [request(METHOD + SCHEME + INSERT + PATH), MALFORMED],
  ...each("8.3: a repeated pseudo-header", [METHOD, SCHEME, PATH], (hex) => [request(GET + hex), MALFORMED]),
  ...each(
    "8.3.1: a missing pseudo-header",
    [METHOD, SCHEME, PATH],
    (hex) => [request(GET.replace(hex, "")), MALFORMED],
  ),
  ...each(
    "8.3.1: the path",
    ["", "a", "*", "/ HTTP/1.1", "/\r\n"],
    (path) => [request(METHOD + SCHEME + field(":path", path)), MALFORMED],
  ),
  "8.3.1: a malformed method": [request(field(":method", "GET /") + SCHEME + PATH), MALFORMED],
  "8.3.1: OPTIONS *": [request(field(":method", "OPTIONS") + SCHEME + field(":path", "*")), OK],
  "8.3.1: user information": [withField(":authority", "a@b"), MALFORMED],
  "8.3.1: a conflicting Host": [request(GET + field(":authority", "a") + field("host", "b")), MALFORMED],
  "8.5: CONNECT": [request(CONNECT), OK],
  "8.5: CONNECT with a path": [request(CONNECT + PATH), MALFORMED],
  "8.5: CONNECT without an authority": [request(field(":method", "CONNECT")), MALFORMED],
  // The floods of 10.5 are in hostile_clients_test.ts.
  "10.5.1: an HPACK bomb": [
    request(GET + INSERT + NEWEST.repeat(2_000)),
    "1 headers 431 end",
    request(GET + NEWEST, 3),
    "3 headers 200 end",
  ],
};

const HPACK: Record<string, Script> = {
  ...each(
    "2.3.3: the unknown index in",
    [NEWEST, "7e00", "0f2f00", `${INSERT}bf`],
    (hex) => [request(GET + hex), COMPRESSION_ERROR],
  ),
  "4.2: two size updates": [request(`203fe11f${GET}`), OK],
  "4.2: a size update after a field": [request(`${GET}20`), COMPRESSION_ERROR],
  "4.3: a size update evicts": [
    request(GET + INSERT),
    OK,
    request(`20${GET}${NEWEST}`, 3),
    COMPRESSION_ERROR,
  ],
  "4.4: an entry names the one that it evicts": [request(`3f03${GET}${INSERT}7e0163${NEWEST}`), OK],
  "4.4: an oversized entry empties the table": [
    request(`3f03${GET}${INSERT}7e026363${NEWEST}`),
    COMPRESSION_ERROR,
  ],
  ...each(
    "5.1: the truncated or huge integer",
    ["ff", "ff80", "ffffffffff0f"],
    (hex) => [request(hex), COMPRESSION_ERROR],
  ),
  ...each(
    "5.2: the truncated string",
    ["04", "04022f", "047fffffff7f"],
    (hex) => [request(hex), COMPRESSION_ERROR],
  ),
  "5.2: an empty Huffman string": [request(`${GET}00016180`), OK],
  "5.2: padding with zeros": [request("048100"), COMPRESSION_ERROR],
  "5.2: eight bits of padding": [request("0481ff"), COMPRESSION_ERROR],
  "5.2: the EOS symbol": [request("0484ffffffff"), COMPRESSION_ERROR],
  "6.1: index 0": [request("80"), COMPRESSION_ERROR],
  ...each(
    "6.2: no entry for the literal",
    ["0001610162", "1001610162"],
    (hex) => [request(GET + hex), OK, request(GET + NEWEST, 3), COMPRESSION_ERROR],
  ),
  "6.3: an oversized table": [request("3fe21f"), COMPRESSION_ERROR],
};

async function play(script: Script, method: "send" | "trickle", all: boolean): Promise<void> {
  const server = new VirtualServer();
  const client = server.connect();
  const steps = all ? [...script] : [PREFACE, ...script];
  while (steps.length > 0) {
    const [input, expected]: [Uint8Array[], unknown[]] = [[], []];
    while (steps[0] instanceof Uint8Array) input.push(steps.shift() as Uint8Array);
    while (typeof steps[0] === "string") expected.push(steps.shift());
    await client[method](concat(input));
    await server.run(1_000);
    // Whether a stream's window is replenished before its body ends depends on timing.
    assertEquals(
      client.takeFrames({ all }).filter((frame) => expected.includes(frame) || !frame.startsWith("1 window")),
      expected,
      method,
    );
  }
  const isFatal = script.some((step) => typeof step === "string" && step.startsWith("goaway"));
  await client.send(PING_FRAME);
  assertEquals([client.isClosed, client.takeFrames()], [isFatal, isFatal ? [] : ["ping"]]);
  await client.halfClose();
  assertEquals([server.usedBytes, server.listener.counts.open], [0, 0]);
}

for (const [rfc, scripts] of [[9113, CONNECTION_START], [9113, HTTP2], [7541, HPACK]] as const) {
  for (const [name, script] of Object.entries(scripts)) {
    Deno.test(`RFC ${rfc}, ${name}`, async () => {
      for (const method of ["send", "trickle"] as const) {
        await play(script, method, scripts === CONNECTION_START);
      }
    });
  }
}
