/**
 * Makes `http-parser-js` strict. By itself it skips malformed field lines, accepts bare line feeds and any
 * chunk size, and resolves conflicting lengths silently. A proxy that disagrees on any of these would allow
 * request smuggling.
 *
 * @module
 */
// @ts-types="../../../types/http_parser.d.ts"
import { HTTPParser } from "http-parser-js";
import { ByteWriter, MAGIC as PACKRAFT_MAGIC } from "../../../packraft/mod.ts";
import type { RequestHead } from "./message.ts";
import { appendField, decodeLatin1, FIELD_OVERHEAD_BYTES, MAX_HEADER_BYTES, parseHead } from "./fields.ts";

const LINE_FEED = 0x0a;
const FIELD_LINE = /^([\w!#$%&'*+.^`|~-]+:[\t -~\x80-\xff]*)?$/;
/** The grammar of a line in those parser states where the library is lenient (RFC 9112, 3, 5 and 7.1). */
const LINE_GRAMMARS: Readonly<Record<string, RegExp>> = {
  REQUEST_LINE: /^[ -~\x80-\xff]*$/,
  HEADER: FIELD_LINE,
  BODY_CHUNKHEAD: /^0*[0-9a-f]{1,12}([ \t]*;[\t -~\x80-\xff]*)?$/i,
  BODY_CHUNKTRAILERS: FIELD_LINE,
};
/**
 * Matches the scheme and authority of a request target in absolute form. It matches only that prefix, because
 * a pattern that could fail after the authority would backtrack in quadratic time.
 */
const ABSOLUTE_FORM = /^https?:\/\/([^/?]+)\/?/i;

/** Why a request cannot be parsed. The connection is unusable afterwards. */
export class ParseFailure {
  constructor(readonly status: number, readonly message: string) {}
}

export interface ParserEvents {
  onHead(head: RequestHead, headerBytes: number, isHttp10: boolean): void;
  onBody(bytes: Uint8Array): void;
  onEnd(): void;
}

export class RequestParser extends HTTPParser {
  /** Size of the incomplete header section, trailer section or chunk header. */
  pendingBytes = 0;
  readonly #partialLine = new ByteWriter(0);
  #hasEnded = false;

  constructor(events: ParserEvents) {
    super(HTTPParser.REQUEST);
    this[HTTPParser.kOnHeadersComplete] = () => {
      const headerBytes = this.pendingBytes;
      this.pendingBytes = 0;
      events.onHead(this.#parseHead(), headerBytes, this.info.versionMinor === 0);
    };
    this[HTTPParser.kOnBody] = events.onBody;
    this[HTTPParser.kOnMessageComplete] = () => {
      this.pendingBytes = 0;
      this.#hasEnded = true;
      events.onEnd();
    };
  }

  /**
   * Parses up to the end of one request, and returns the new offset.
   *
   * @throws {ParseFailure}
   */
  parse(bytes: Uint8Array, start: number, end: number): number {
    this.#hasEnded = false;
    // Reset the library's header byte count, which includes bodies and would trip its size limit.
    this.headerSize = 0;
    const result = this.execute(bytes, start, end - start);
    if (typeof result === "number") return start + result;
    if (result instanceof ParseFailure) throw result;
    throw this.info.method === -1 ? new ParseFailure(501, "unknown method") : malformed("request");
  }

  /**
   * The library's handler for the start of a request. Once a request has ended, this returns true, which
   * stops the library's loop before it parses a pipelined request.
   */
  override REQUEST_LINE(): boolean | undefined {
    return this.#hasEnded || super.REQUEST_LINE();
  }

  override consumeLine(): string | undefined {
    const rest = this.chunk.subarray(this.offset, this.end);
    // Detect a client of the binary protocol (packraft) by its magic bytes, without waiting for a whole line.
    // Its frame may contain no line feed, and the client would then hang until it timed out.
    if (
      this.state === "REQUEST_LINE" && this.pendingBytes === 0 &&
      PACKRAFT_MAGIC.every((byte, i) => rest[i] === byte)
    ) {
      throw new ParseFailure(400, "packraft on the HTTP port; the client should use client_port");
    }
    const lineBytes = rest.indexOf(LINE_FEED) + 1;
    this.offset += lineBytes || rest.length;
    this.pendingBytes += lineBytes === 0 ? rest.length : lineBytes + FIELD_OVERHEAD_BYTES;
    if (this.pendingBytes > MAX_HEADER_BYTES) {
      const status = this.state === "REQUEST_LINE" ? 414 : 431;
      throw new ParseFailure(status, `request headers exceed ${MAX_HEADER_BYTES} bytes`);
    }
    if (lineBytes === 0) return void this.#partialLine.raw(rest);
    const before = this.#partialLine.length === 0 ? "" : decodeLatin1(this.#partialLine.take());
    const text = before + decodeLatin1(rest, 0, lineBytes);
    const line = text.slice(0, -2);
    if (!text.endsWith("\r\n") || LINE_GRAMMARS[this.state]?.test(line) === false) throw malformed("line");
    if (this.state === "BODY_CHUNKHEAD" || this.state === "BODY_CHUNKEMPTYLINE") this.pendingBytes = 0;
    return line;
  }

  #parseHead(): RequestHead {
    const { method, url, versionMajor, versionMinor, headers: list } = this.info;
    if (versionMajor !== 1) throw new ParseFailure(505, "unsupported HTTP version; use 1.1 or 2");
    const headers = new Map<string, string>();
    for (let i = 0; i < list.length; i += 2) appendField(headers, list[i]!.toLowerCase(), list[i + 1]!);
    const coding = headers.get("transfer-encoding")?.toLowerCase();
    if (coding !== undefined) {
      const isAmbiguous = versionMinor === 0 || headers.has("content-length") ||
        !/(^|[, \t])chunked$/.test(coding);
      if (isAmbiguous) throw malformed("Transfer-Encoding");
      if (coding !== "chunked") throw new ParseFailure(501, "unsupported Transfer-Encoding; use chunked");
      // Set the flag here, because the library ignores Transfer-Encoding if there is an Upgrade header.
      this.isChunked = true;
    }
    const [prefix, authority] = ABSOLUTE_FORM.exec(url) ?? [];
    const target = prefix === undefined ? url : `/${url.slice(prefix.length)}`;
    const head = parseHead(HTTPParser.methods[method] ?? "", target, authority, headers);
    if (head === undefined || (versionMinor > 0 && !headers.has("host"))) {
      throw malformed("request target, Host or Content-Length");
    }
    return head;
  }
}

function malformed(part: string): ParseFailure {
  return new ParseFailure(400, `malformed HTTP/1.1 ${part}`);
}
