/**
 * Sends single requests to single nodes, like a program without a client library.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  encodePacket,
  MAX_PORT,
  type Packet,
  PacketReader,
} from "../../../packraft/mod.ts";
import type { Process, Stream, Streams } from "../../platform/virtual/mod.ts";

type Answered = (response: ClientResponse | "refused") => void;

const BUFFER_BYTES = 16 * 1024;

export class Questions {
  /** Makes the process of a client. */
  readonly #newProcess: (client: number) => Process;
  readonly #streams: Streams;
  readonly #clients = new Map<number, Process>();
  /** One for each client and port. */
  readonly #conversations = new Map<number, Conversation>();

  constructor(streams: Streams, newProcess: (client: number) => Process) {
    this.#streams = streams;
    this.#newProcess = newProcess;
  }

  /** With `isOpen`, the question has a connection of its own, and counts only if that is open when it arrives. */
  ask(
    client: number,
    port: number,
    request: ClientRequest,
    answered: Answered,
    isOpen?: () => boolean,
  ): void {
    const name = client * (MAX_PORT + 1) + port;
    let conversation = isOpen === undefined ? this.#conversations.get(name) : undefined;
    if (conversation === undefined) {
      conversation = new Conversation(this.#streams.openLoosely(this.#processOf(client), port), isOpen);
      if (isOpen === undefined) this.#conversations.set(name, conversation);
    }
    const transactionId = conversation.ask(answered);
    const frame = encodePacket({ family: "request", envelope: { transactionId }, message: request });
    this.#streams.writeLoosely(conversation.stream, port, frame, () => answered("refused"));
  }

  #processOf(client: number): Process {
    const process = this.#clients.get(client) ?? this.#newProcess(client);
    this.#clients.set(client, process);
    return process;
  }
}

/** What one client asks one node. */
class Conversation {
  readonly stream: Stream;
  readonly #answered: Answered[] = [];
  readonly #buffer = new Uint8Array(BUFFER_BYTES);
  readonly #reader = new PacketReader({ families: ["response"], copiesPackets: true });

  constructor(stream: Stream, isOpen: (() => boolean) | undefined) {
    this.stream = stream;
    if (isOpen !== undefined) stream.isWanted = isOpen;
    stream.begin({
      came: (byteCount) => this.#handle(byteCount ?? 0),
      taken: () => {},
      ended: () => {},
    });
    stream.read(this.#buffer);
  }

  /** Returns the transaction id for a new question. */
  ask(answered: Answered): string {
    return String(this.#answered.push(answered));
  }

  #handle(byteCount: number): void {
    this.#reader.push(this.#buffer.subarray(0, byteCount));
    for (const { envelope, message } of packetsOf(this.#reader)) {
      if ("transactionId" in envelope) {
        this.#answered[Number(envelope.transactionId) - 1]?.(message as ClientResponse);
      }
    }
    this.stream.read(this.#buffer);
  }
}

/** The packets in whole frames. */
export function packetsIn(bytes: Uint8Array): Iterable<Packet> {
  const reader = new PacketReader({ copiesPackets: true });
  reader.push(bytes);
  return packetsOf(reader);
}

function* packetsOf(reader: PacketReader): Generator<Packet> {
  for (let packet = reader.next(); packet !== undefined; packet = reader.next()) yield packet;
}
