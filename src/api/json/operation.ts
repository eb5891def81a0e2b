/**
 * An operation of the JSON API. One declaration drives routing, parameter checks and the OpenAPI document.
 *
 * @module
 */
import type { Role } from "../../auth/mod.ts";
import type { ApiRequest } from "./request.ts";
import type { PARAMETERS, RESPONSE_HEADERS, Schema } from "./schemas.ts";

export type Operation =
  & Declaration
  & (
    /**
     * An ordinary operation with one reply. A GET handler must acquire `request.output` before it holds much
     * data.
     */
    | { handle(request: ApiRequest): Reply | Promise<Reply> }
    | { open(request: ApiRequest): Promise<EventStream> }
    /** A long poll, which counts as a watch and must stop waiting when `ended` is aborted. */
    | { poll(request: ApiRequest, ended: AbortSignal): Promise<Reply> }
  );

interface Declaration {
  readonly id: string;
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The path template. It may contain parameters such as `{key}`, which also match slashes. */
  readonly path: string;
  readonly summary: string;
  readonly role: Role;
  readonly parameters?: readonly (keyof typeof PARAMETERS)[];
  /** The request body's schema by media type. */
  readonly body?: Content;
  /** Whether a request may omit the body. */
  readonly isBodyOptional?: true;
  readonly response: Content;
  readonly responseHeaders?: readonly (keyof typeof RESPONSE_HEADERS)[];
  /** Descriptions of the statuses that are specific to this operation. */
  readonly statuses?: Readonly<Record<number, string>>;
}

export type Content = Readonly<Record<string, Schema>>;

export interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array<ArrayBuffer>;
}

/** A stream of server-sent events, which holds little memory however slowly it is read. */
export interface EventStream {
  /** Returns the next events, or undefined at the end. */
  read(): Promise<Uint8Array | undefined>;
  close(): void;
}

const encoder = new TextEncoder();

export function jsonContent(schema: Schema): Content {
  return { "application/json": schema };
}

export function jsonReply(value: unknown, headers: Reply["headers"] = {}): Reply {
  return jsonTextReply(JSON.stringify(value), headers);
}

export function jsonTextReply(json: string, headers: Reply["headers"] = {}): Reply {
  return jsonBytesReply(encoder.encode(`${json}\n`), headers);
}

/** @param body JSON that ends with a newline */
export function jsonBytesReply(body: Reply["body"], headers: Reply["headers"] = {}): Reply {
  return { status: 200, headers: { "content-type": "application/json", ...headers }, body };
}
