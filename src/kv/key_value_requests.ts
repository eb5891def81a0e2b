/**
 * The requests of packraft that only the key-value store serves: put, delete, get and data.
 *
 * @module
 */
import {
  ATOMIC,
  ByteReader,
  type ByteWriter,
  type ClientResponse,
  MAX_DELETED_PAIRS,
  STORE_COMMANDS,
} from "../../packraft/mod.ts";
import {
  inPages,
  MAX_SHORT_ANSWER_BYTES,
  type OwnRead,
  type OwnRequests,
  type OwnWrite,
  PAUSE,
  type Read,
  type Seen,
} from "../state_machine/mod.ts";
import { NO_PUT, writeDelete, writePut } from "./command.ts";
import { partsOfPair } from "./engine/entry_store.ts";
import { DELETED, type KeyValueMachine } from "./key_value_machine.ts";
import { REMOVED_AT_ONCE } from "./state.ts";

/** To read a longer atomic once more may cost more than to give it a batch of its own. */
const MAX_WEIGHED_BYTES = 8 * 1024;

const NO_VALUE = new Uint8Array();

export class KeyValueRequests implements OwnRequests {
  readonly weightOf = weightOfCommand;
  readonly #machine: KeyValueMachine;

  constructor(machine: KeyValueMachine) {
    this.#machine = machine;
  }

  writeCommand(writer: ByteWriter, request: OwnWrite, place: number): void {
    if (request.type === "DeleteRequest") return writeDelete(writer, request.key);
    const pair = request.type === "PutRequest" ? request : request.pairs[place];
    if (pair !== undefined) writePut(writer, pair.key, pair.value);
  }

  responseTo(type: "PutRequest" | "DeleteRequest", index: number, result: Uint8Array): ClientResponse {
    if (type === "PutRequest") return { type: "PutResponse", index };
    return { type: "DeleteResponse", index, found: result[0] === DELETED[0] };
  }

  prepare(reads: readonly Read[]): void {
    const keys = reads.filter((read) => read.type === "GetRequest").map(({ key }) => key);
    if (keys.length > 1) this.#machine.prepareKeys(keys);
  }

  answerTo(request: OwnRead, seen: () => Seen): Iterable<ClientResponse> {
    if (request.type === "DataRequest") return this.#pages(seen);
    // Looked up once, because this is half the cost of a short read.
    const value = this.#machine.view(request.key);
    return value === undefined || value.length <= MAX_SHORT_ANSWER_BYTES
      ? [this.#responseWith(value, seen())]
      : this.#readLater(request.key.slice(), seen); // a view would keep the keys of all other reads
  }

  #responseWith(view: Uint8Array | undefined, { appliedIndex, isAgeKnown, ageMs }: Seen): ClientResponse {
    const value = view ?? NO_VALUE;
    return { type: "GetResponse", found: view !== undefined, value, appliedIndex, isAgeKnown, ageMs };
  }

  *#readLater(key: Uint8Array, seen: () => Seen): Generator<ClientResponse> {
    yield this.#responseWith(this.#machine.view(key), seen());
  }

  #pages(seen: () => Seen): Generator<ClientResponse> {
    // The walk begins when the first page is taken, so the moment is noted only then.
    let moment: Seen | undefined;
    return inPages<Uint8Array, ClientResponse>({
      items: () => this.#machine.packedPairs(),
      bytesOf: (pair) => pair === PAUSE ? undefined : pair.length,
      pageOf: (pairs, more) => (
        { type: "DataResponse", more, ...(moment ??= seen()), pairs: pairs.map(partsOfPair) }
      ),
    });
  }
}

/**
 * How much work a command may be, in puts. A batch is applied whole, so 200 deletes of a range in one would stop every
 * node for half a second. A weight that is too high costs little: batches that are proposed together share their sync.
 *
 * @param command one that `levelOfCommand` has understood
 */
function weightOfCommand(command: Uint8Array): number {
  if (command[0] !== NO_PUT) return 1;
  switch (command[1]) {
    case STORE_COMMANDS.deleteSome.number:
    case STORE_COMMANDS.dropSpace.number: // it goes through all leases of the space
      return MAX_DELETED_PAIRS;
    case STORE_COMMANDS.endLease.number:
      return REMOVED_AT_ONCE;
    case STORE_COMMANDS.atomic.number: {
      if (command.length > MAX_WEIGHED_BYTES) return MAX_DELETED_PAIRS;
      const { checks, mutations } = ATOMIC.read(new ByteReader(command, 2));
      const hasRange = mutations.some(({ kind }) => kind === "deleteRange");
      return Math.max(1, checks.length, hasRange ? MAX_DELETED_PAIRS : mutations.length);
    }
    default:
      return 1;
  }
}
