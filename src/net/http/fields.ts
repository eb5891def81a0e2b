/**
 * The syntax of fields and request targets that both HTTP versions share (RFC 9110).
 *
 * @module
 */
import type { ByteWriter } from "../../../packraft/mod.ts";
import type { Fields, RequestHead } from "./message.ts";

/** The size limit of a header or trailer section, including the overhead of each field. */
export const MAX_HEADER_BYTES = 64 * 1024;
/**
 * The size that each field counts towards header limits, in addition to its name and value (RFC 9113, 6.5.2).
 */
export const FIELD_OVERHEAD_BYTES = 32;

const NAME = /^[a-z0-9!#$%&'*+.^_`|~-]+$/;
const METHOD = new RegExp(NAME, "i");
const VALUE = /^(?![ \t])[\t -~\x80-\xff]*(?<![ \t])$/;
const AUTHORITY = /^[\w.~%!$&'()*+,;=:[\]-]*$/;
/** Matches a request target in origin form (a path and query). It allows raw UTF-8, which curl sends. */
const ORIGIN_FORM = /^\/[!-~\x80-\xff]*$/;
/**
 * Captures the first endpoint in the list of URLs that etcd's Go client 3.5.0 sends as the authority. That
 * endpoint stands for all of them. Version 3.4 can send a single URL.
 */
const ETCD_ENDPOINTS = /^#initially=\[([^;]*)[;\]]/;
const URL_SCHEME = /^https?:\/\//;
const LENGTH = /^\d{1,15}$/;

export function isValidField(name: string, value: string): boolean {
  return NAME.test(name) && VALUE.test(value);
}

const validated = new WeakSet<Fields>();

/**
 * Throws a `TypeError` if a response field has an invalid name or value. This prevents response splitting by
 * a handler that echoes its input.
 */
export function validateFields(fields?: Fields): void {
  if (fields === undefined || validated.has(fields)) return;
  for (const name in fields) {
    if (!isValidField(name, fields[name] ?? "")) throw new TypeError(`invalid response field ${name}`);
  }
  if (Object.isFrozen(fields)) validated.add(fields);
}

export function appendField(headers: Map<string, string>, name: string, value: string): void {
  const before = headers.get(name);
  headers.set(name, before === undefined ? value : `${before}${name === "cookie" ? ";" : ","} ${value}`);
}

/**
 * Validates a request's method, target and authority, and builds its head. Returns undefined if the request
 * is malformed, which includes a repeated Host or Content-Length.
 */
export function parseHead(
  method: string,
  target: string,
  authority: string | undefined,
  headers: ReadonlyMap<string, string>,
): RequestHead | undefined {
  authority &&= (ETCD_ENDPOINTS.exec(authority)?.[1] ?? authority).replace(URL_SCHEME, "");
  const host = headers.get("host") ?? "";
  const length = headers.get("content-length");
  const isValid = METHOD.test(method) && AUTHORITY.test(host) && AUTHORITY.test(authority ?? "") &&
    (length === undefined || LENGTH.test(length)) &&
    (ORIGIN_FORM.test(target) || method === "CONNECT" || (method === "OPTIONS" && target === "*"));
  if (!isValid) return undefined;
  const queryAt = target.indexOf("?");
  return {
    method,
    authority: authority ?? host,
    path: queryAt < 0 ? target : target.slice(0, queryAt),
    query: queryAt < 0 ? "" : target.slice(queryAt + 1),
    headers,
    contentLength: length === undefined ? undefined : Number(length),
  };
}

/**
 * The most bytes that one call of `String.fromCharCode` decodes, so that its argument list fits on the stack.
 */
const DECODE_BYTES = 8 * 1024;

/** Decodes bytes as ISO 8859-1. `TextDecoder` cannot be used, because its "latin1" is Windows-1252. */
export function decodeLatin1(bytes: Uint8Array, start = 0, end = bytes.length): string {
  let text = "";
  for (let at = start; at < end; at += DECODE_BYTES) {
    text += Reflect.apply(String.fromCharCode, null, bytes.subarray(at, Math.min(end, at + DECODE_BYTES)));
  }
  return text;
}

export function writeLatin1(output: ByteWriter, text: string): void {
  for (let i = 0; i < text.length; i++) output.u8(text.charCodeAt(i));
}
