/**
 * Tells the store which keys a scoped identity may write, where a command can reach keys that it does not
 * name: a change to a job can reach that job's dead-letter keys.
 *
 * @module
 */
import {
  ATOMIC,
  type Atomic,
  ByteWriter,
  type ClientRequestOf,
  decodeQueueMessage,
  encodeQueueMessage,
  type ErrorResponse,
  MAX_COMMAND_BYTES,
  type Mutation,
  PackraftError,
  STORE_COMMANDS,
} from "../../../packraft/mod.ts";
import { type Identity, listCoveredRanges } from "../../auth/mod.ts";
import { findCommandType, OPCODE_MARKER, parseCommand } from "../../kv/mod.ts";
import { createRejection } from "./request_memory.ts";

type Write = ClientRequestOf<"SubmitRequest">;

/**
 * Returns the write with the identity's scopes in each Replacement, whatever the client has put there, or the
 * rejection if they do not fit. The write must have been authorized: the scopes then cover its queue, so the
 * ranges are not empty, which would mean all keys.
 */
export function attachScopes(identity: Identity, write: Write): Write | ErrorResponse {
  if (identity.scopes === "everywhere" || findCommandType(write.command)?.name !== "atomic") return write;
  const atomic = parseCommand(write.command)!.fields as Atomic;
  const attach = (mutation: Mutation): Mutation => {
    const message = mutation.kind === "enqueue" ? decodeQueueMessage(mutation.value) : undefined;
    if (message?.replacement === undefined) return mutation;
    const replacement = { ...message.replacement, writable: listCoveredRanges(identity, atomic.database) };
    return { ...mutation, value: encodeQueueMessage(message, message.controls, replacement, message.after) };
  };
  try {
    const mutations = atomic.mutations.map(attach);
    if (mutations.every((each, at) => each === atomic.mutations[at])) return write;
    const writer = new ByteWriter(write.command.length);
    writer.u8(OPCODE_MARKER);
    writer.u8(STORE_COMMANDS.atomic.number);
    ATOMIC.write(writer, { ...atomic, mutations });
    const command = writer.finish();
    if (command.length <= MAX_COMMAND_BYTES) return { ...write, command };
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
  }
  return createRejection(
    "badRequest",
    `a transaction must be at most ${MAX_COMMAND_BYTES} bytes, including the token's scopes for each job that ` +
      "it changes; split it, or use a token with fewer scopes",
  );
}
