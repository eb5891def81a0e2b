/**
 * Sends individual requests to specific nodes, bypassing the client library.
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
} from "../../packraft/mod.ts";
import type { Process, Stream, Streams } from "../platform/mod.ts";

type OnResponse = (response: ClientResponse | "refused") => void;

const BUFFER_BYTES = 16 * 1024;

export class RawClient {
  readonly #newProcess: (client: number) => Process;
  readonly #streams: Streams;
  readonly #clients = new Map<number, Process>();
  /** The shared connections, one for each pair of client and port. */
  readonly #connections = new Map<number, Connection>();

  constructor(streams: Streams, newProcess: (client: number) => Process) {
    this.#streams = streams;
    this.#newProcess = newProcess;
  }

  /**
   * Sends one request to `port`, without retries. If `isOpen` is given, the request uses a connection of its
   * own, and is delivered only if `isOpen` returns true on arrival.
   */
  send(
    client: number,
    port: number,
    request: ClientRequest,
    onResponse: OnResponse,
    isOpen?: () => boolean,
  ): void {
    const name = client * (MAX_PORT + 1) + port;
    let connection = isOpen === undefined ? this.#connections.get(name) : undefined;
    if (connection === undefined) {
      connection = new Connection(this.#streams.openUnreliable(this.#processOf(client), port), isOpen);
      if (isOpen === undefined) this.#connections.set(name, connection);
    }
    const transactionId = connection.register(onResponse);
    const frame = encodePacket({ family: "request", envelope: { transactionId }, message: request });
    this.#streams.writeUnreliable(connection.stream, port, frame, () => onResponse("refused"));
  }

  #processOf(client: number): Process {
    const process = this.#clients.get(client) ?? this.#newProcess(client);
    this.#clients.set(client, process);
    return process;
  }
}

/** A connection from one client to one node. */
class Connection {
  readonly stream: Stream;
  readonly #handlers: OnResponse[] = [];
  readonly #buffer = new Uint8Array(BUFFER_BYTES);
  readonly #reader = new PacketReader({ families: ["response"], copiesPackets: true });

  constructor(stream: Stream, isOpen: (() => boolean) | undefined) {
    this.stream = stream;
    if (isOpen !== undefined) stream.shouldDeliver = isOpen;
    stream.start({
      onRead: (byteCount) => this.#handle(byteCount ?? 0),
      onWritten: () => {},
      onError: () => {},
    });
    stream.read(this.#buffer);
  }

  /** Registers a response handler and returns its transaction id. */
  register(onResponse: OnResponse): string {
    return String(this.#handlers.push(onResponse));
  }

  #handle(byteCount: number): void {
    this.#reader.push(this.#buffer.subarray(0, byteCount));
    for (const { envelope, message } of readPackets(this.#reader)) {
      if ("transactionId" in envelope) {
        this.#handlers[Number(envelope.transactionId) - 1]?.(message as ClientResponse);
      }
    }
    this.stream.read(this.#buffer);
  }
}

/** Decodes the packets in `bytes`, which must consist of whole frames. */
export function decodePackets(bytes: Uint8Array): Iterable<Packet> {
  const reader = new PacketReader({ copiesPackets: true });
  reader.push(bytes);
  return readPackets(reader);
}

function* readPackets(reader: PacketReader): Generator<Packet> {
  for (let packet = reader.next(); packet !== undefined; packet = reader.next()) yield packet;
}
