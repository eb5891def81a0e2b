/**
 * The syntax of fields and request targets that both HTTP versions share (RFC 9110).
 *
 * @module
 */
import type { ByteWriter } from "../../../packraft/mod.ts";
import type { Fields, RequestHead } from "./message.ts";

/** Limit on a header or trailer section, including the overhead of each field. */
export const MAX_HEADER_BYTES = 64 * 1024;
/** RFC 9113, 6.5.2. */
export const FIELD_OVERHEAD_BYTES = 32;

const NAME = /^[a-z0-9!#$%&'*+.^_`|~-]+$/;
const METHOD = new RegExp(NAME, "i");
const VALUE = /^(?![ \t])[\t -~\x80-\xff]*(?<![ \t])$/;
const AUTHORITY = /^[\w.~%!$&'()*+,;=:[\]-]*$/;
/** Allows raw UTF-8, which curl sends. */
const ORIGIN_FORM = /^\/[!-~\x80-\xff]*$/;
/**
 * As the authority, etcd's Go client 3.4 can send a URL, and 3.5.0 a list of them. The first stands for all.
 */
const ETCD_ENDPOINTS = /^#initially=\[([^;]*)[;\]]/;
const URL_SCHEME = /^https?:\/\//;
const LENGTH = /^\d{1,15}$/;

export function isValidField(name: string, value: string): boolean {
  return NAME.test(name) && VALUE.test(value);
}

const validated = new WeakSet<Fields>();

/** Prevents response splitting by a handler that echoes its input. */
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

/** Returns undefined if the request is malformed, which includes a repeated Host or Content-Length. */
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

/** Keeps the argument list within the stack. */
const DECODE_BYTES = 8 * 1024;

/** Not `TextDecoder`, whose "latin1" is Windows-1252. */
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
