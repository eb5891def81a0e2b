/**
 * The type of the tables that map message names to type numbers and schemas.
 *
 * @module
 */
import type { RecordSchema } from "../schema.ts";

/** Maps every message name in the union `Message` to its type number and schema. */
export type MessageTable<Message extends { readonly type: string }> = {
  readonly [Name in Message["type"]]: {
    /** The `type` byte of its frame. */
    readonly number: number;
    readonly schema: RecordSchema<Omit<Extract<Message, { readonly type: Name }>, "type">>;
  };
};

/** The message table of any one family: peer messages, client requests or client responses. */
export type Family = {
  // deno-lint-ignore no-explicit-any
  readonly [name: string]: { readonly number: number; readonly schema: RecordSchema<any> };
};
