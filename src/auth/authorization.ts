/**
 * What a request of packraft needs: a role, and scopes that hold all its keys.
 *
 * Commands and questions of the store are decoded only for identities that are limited to some scopes. Some cannot be
 * decoded, because they come from a later version or belong to another state machine. Only identities without such
 * limits may send those.
 *
 * @module
 */
import {
  type Atomic,
  ByteReader,
  type ClientRequest,
  type Codec,
  KEY,
  PackraftError,
  type Read,
  STORE_COMMANDS,
  STORE_QUESTIONS,
  type Watch,
} from "../../packraft/mod.ts";
import { ALL_KEYS, hasRole, holdsKey, holdsRange, type Identity, type Role } from "./identity.ts";

/**
 * What each request needs if it is not about keys. Any known identity may ask how a node is and where the others are.
 */
const ROLE_FOR: Readonly<Record<ClientRequest["type"], Role>> = {
  HelloRequest: "read",
  PingRequest: "read",
  StatusRequest: "read",
  MembersRequest: "read",
  UnsubscribeRequest: "read",
  GetRequest: "read",
  DataRequest: "read",
  QueryRequest: "read",
  SubscribeRequest: "read",
  PutRequest: "write",
  PutManyRequest: "write",
  DeleteRequest: "write",
  SubmitRequest: "write",
  SnapshotRequest: "admin",
  ChangeMembersRequest: "admin",
  TransferRequest: "admin",
  ConsoleRequest: "admin",
};

/** Why a request is rejected: the role is too low, or a key is outside the identity's scopes. */
export type Lack =
  | { readonly lacks: "role"; readonly needed: Role }
  | { readonly lacks: "scope" };

/** What an identity lacks for a request; undefined if it may do it. */
export function lackFor(
  identity: Identity,
  request: ClientRequest,
  isKeyValueStore: boolean,
): Lack | undefined {
  const needed = isKeyValueStore && advancesVersion(request) ? "admin" : ROLE_FOR[request.type];
  if (!hasRole(identity, needed)) return { lacks: "role", needed };
  if (identity.scopes === "everywhere") return undefined;
  return holdsAllOf(identity, request, isKeyValueStore) ? undefined : { lacks: "scope" };
}

function holdsAllOf(identity: Identity, request: ClientRequest, isKeyValueStore: boolean): boolean {
  switch (request.type) {
    case "GetRequest":
    case "PutRequest":
    case "DeleteRequest":
      return holdsKey(identity, "", request.key);
    case "PutManyRequest":
      return request.pairs.every(({ key }) => holdsKey(identity, "", key));
    case "DataRequest":
      return holdsRange(identity, "", ALL_KEYS);
    case "SubmitRequest":
      return isKeyValueStore && holdsCommand(identity, request.command);
    case "QueryRequest":
    case "SubscribeRequest":
      return isKeyValueStore && holdsQuestion(identity, request.question);
    default:
      return true;
  }
}

function holdsCommand(identity: Identity, command: Uint8Array): boolean {
  const reader = new ByteReader(command);
  if (command[0] !== 0) return holdsKey(identity, "", readOrNothing(reader, KEY) ?? NOTHING);
  reader.u8();
  switch (numberIn(reader)) {
    case STORE_COMMANDS.delete.number:
      return holds(reader, KEY, (key) => holdsKey(identity, "", key));
    case STORE_COMMANDS.atomic.number:
      return holds(
        reader,
        STORE_COMMANDS.atomic.schema,
        (atomic) => holdsAtomic(identity, atomic),
      );
    case STORE_COMMANDS.deleteSome.number: {
      const { schema } = STORE_COMMANDS.deleteSome;
      return holds(reader, schema, (part) => holdsRange(identity, part.space, part));
    }
    case STORE_COMMANDS.dropSpace.number: {
      const { schema } = STORE_COMMANDS.dropSpace;
      return holds(reader, schema, ({ space }) => holdsRange(identity, space, ALL_KEYS));
    }
    // The store checks lease ownership when it applies the command. Here its state may lag behind the log.
    case STORE_COMMANDS.grantLease.number:
    case STORE_COMMANDS.renewLease.number:
    case STORE_COMMANDS.endLease.number:
      return true;
    default:
      return false;
  }
}

function advancesVersion(request: ClientRequest): boolean {
  return request.type === "SubmitRequest" && request.command[0] === 0 &&
    request.command[1] === STORE_COMMANDS.advanceVersion.number;
}

function holdsQuestion(identity: Identity, question: Uint8Array): boolean {
  if (question[0] !== 0) return false;
  const reader = new ByteReader(question);
  reader.u8();
  switch (numberIn(reader)) {
    case STORE_QUESTIONS.data.number:
      return holdsRange(identity, "", ALL_KEYS);
    case STORE_QUESTIONS.read.number:
      return holds(reader, STORE_QUESTIONS.read.schema, (read) => holdsRead(identity, read));
    case STORE_QUESTIONS.watch.number:
      return holds(reader, STORE_QUESTIONS.watch.schema, (watch) => holdsWatch(identity, watch));
    default:
      return false;
  }
}

/** Whether the scopes of an identity hold every key that an atomic checks or changes. */
function holdsAtomic(
  identity: Identity,
  { space, checks, mutations }: Atomic,
): boolean {
  return checks.every(({ key }) => holdsKey(identity, space, key)) &&
    mutations.every(({ kind, key, before }) =>
      kind === "deleteRange"
        ? holdsRange(identity, space, { from: key, before })
        : holdsKey(identity, space, key)
    );
}

function holdsRead(identity: Identity, { space, ranges }: Pick<Read, "space"> & Ranges): boolean {
  return ranges.every((range) => holdsRange(identity, space, range));
}

/** With neither keys nor ranges, all of the space is watched. */
function holdsWatch(
  identity: Identity,
  { space, keys, ranges }: Omit<Watch, "afterVersion">,
): boolean {
  if (keys.length + ranges.length === 0) return holdsRange(identity, space, ALL_KEYS);
  return keys.every((key) => holdsKey(identity, space, key)) && holdsRead(identity, { space, ranges });
}

interface Ranges {
  readonly ranges: readonly { readonly from: Uint8Array; readonly before: Uint8Array }[];
}

const NOTHING = new Uint8Array();

/** The second byte of a command or question; undefined if there is none. */
function numberIn(reader: ByteReader): number | undefined {
  return reader.remaining === 0 ? undefined : reader.u8();
}

/** Whether the bytes can be read, and what they say is allowed. */
function holds<Content>(
  reader: ByteReader,
  codec: Codec<Content>,
  isAllowed: (content: Content) => boolean,
): boolean {
  const content = readOrNothing(reader, codec);
  return content !== undefined && isAllowed(content);
}

function readOrNothing<Content>(reader: ByteReader, codec: Codec<Content>): Content | undefined {
  try {
    return codec.read(reader);
  } catch (error) {
    if (error instanceof PackraftError) return undefined;
    throw error;
  }
}
