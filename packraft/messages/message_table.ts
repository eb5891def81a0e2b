/**
 * How the messages of one family are told apart.
 *
 * @module
 */
import type { Schema } from "../schema.ts";

/** The number and the fields of each message of the union `Message`, by its name: none can be forgotten. */
export type MessageTable<Message extends { readonly type: string }> = {
  readonly [Name in Message["type"]]: {
    /** The `type` byte of its frame. */
    readonly number: number;
    readonly schema: Schema<Omit<Extract<Message, { readonly type: Name }>, "type">>;
  };
};

/** The table of any family. */
// deno-lint-ignore no-explicit-any
export type Family = { readonly [name: string]: { readonly number: number; readonly schema: Schema<any> } };
