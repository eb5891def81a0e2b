/**
 * Decodes the requests that `hot_messages.ts` leaves alone. Bytes that are no message are the client's mistake.
 *
 * A request is some lists of messages. The library would decode them whole, and a body has room for a million empty
 * messages: hundreds of megabytes, and a second in which the node hears nobody. So it gets them one by one, and of each
 * list only one more than is allowed. That is enough for `limits.ts` to refuse the request.
 *
 * @module
 */
import { type DescMessage, fromBinary, type MessageShape } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { MAX_CHECKS, MAX_MUTATIONS, MAX_RANGES } from "../../../packraft/mod.ts";
import { CheckSchema, MutationSchema, ReadRangeSchema, WatchKeySchema } from "./datapath_pb.ts";
import type { ReadMessage, WatchMessage, WriteMessage } from "./hot_messages.ts";
import { MAX_WATCHED_KEYS } from "./limits.ts";
import { badRequest } from "./rejections.ts";

/** Fields of later versions are skipped. */
const READ_OPTIONS = { readUnknownFields: false };

export function decodedRead(body: Uint8Array): ReadMessage {
  return asMessage("SnapshotRead", () => {
    const [ranges] = listsIn(body, [MAX_RANGES]);
    return { ranges: decoded(ReadRangeSchema, ranges) };
  });
}

export function decodedWrite(body: Uint8Array): WriteMessage {
  return asMessage("AtomicWrite", () => {
    const [checks, mutations, enqueues = []] = listsIn(body, [MAX_CHECKS, MAX_MUTATIONS, 0]);
    // An enqueue stays as it is: it will be refused, and it has lists of its own.
    return { checks: decoded(CheckSchema, checks), mutations: decoded(MutationSchema, mutations), enqueues };
  });
}

export function decodedWatch(body: Uint8Array): WatchMessage {
  return asMessage("Watch", () => {
    const [keys] = listsIn(body, [MAX_WATCHED_KEYS]);
    return { keys: decoded(WatchKeySchema, keys) };
  });
}

function asMessage<Message>(name: string, decode: () => Message): Message {
  try {
    return decode();
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw badRequest(`the body is no ${name} of KV Connect: ${why}`);
  }
}

function decoded<Schema extends DescMessage>(
  schema: Schema,
  list: readonly Uint8Array[] = [],
): MessageShape<Schema>[] {
  return list.map((bytes) => fromBinary(schema, bytes, READ_OPTIONS));
}

/** The bytes of the messages in the fields 1, 2 and so on. It stops when a list is longer than allowed. */
function listsIn(body: Uint8Array, maxCounts: readonly number[]): Uint8Array[][] {
  const lists = maxCounts.map((): Uint8Array[] => []);
  for (const reader = new BinaryReader(body); reader.pos < reader.len;) {
    const [field, form] = reader.tag();
    const list = lists[field - 1];
    if (list === undefined) reader.skip(form, field);
    else if (form !== WireType.LengthDelimited) {
      throw new Error(`field ${field} cannot have wire type ${form}`);
    } else if (list.push(reader.bytes()) > (maxCounts[field - 1] ?? 0)) break;
  }
  return lists;
}
