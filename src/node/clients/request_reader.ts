/**
 * The reading side of a client's connection.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  type Packet,
  PacketReader,
  type PackraftError,
} from "../../../packraft/mod.ts";
import type { ClientConnection } from "./client_connection.ts";
import { badRequest, frameTooLong } from "./client_rejections.ts";
import { PacketIntake, type PacketUser, type SharedReading } from "../net/packet_receiver.ts";
import type { StreamUser } from "../platform.ts";

interface ConversationUser {
  /** Takes a request. Returns whether the next one may follow at once. */
  handle(request: ClientRequest, transactionId: string): boolean;
  whenRoom(run: () => void): void;
  /** Answers bytes that became no request. */
  refuse(transactionId: string, refusal: ClientResponse): void;
  /** Hears why the connection is closed. */
  broken(error: PackraftError): void;
  ended(): void;
}

/** Reads the requests of one client while there is room for answers. Ends when the client has all its answers. */
export class Conversation implements StreamUser, PacketUser {
  readonly #client: ClientConnection;
  readonly #intake: PacketIntake;
  readonly #user: ConversationUser;

  constructor(
    client: ClientConnection,
    reading: SharedReading,
    maxFrameBytes: number,
    user: ConversationUser,
  ) {
    this.#client = client;
    this.#user = user;
    const onTooLong = (transactionId: string, frameBytes: number) => {
      user.refuse(transactionId, frameTooLong(frameBytes, maxFrameBytes));
      this.#intake.noteSkipped();
    };
    // The replica copies what it keeps of a request. So the next read may overwrite the request.
    const reader = new PacketReader({ families: ["request"], maxFrameBytes, onTooLong });
    this.#intake = new PacketIntake(client.stream, reader, this, reading);
  }

  begin(): void {
    this.#client.stream.begin(this);
    this.#client.onClose = () => {
      this.#intake.close();
      this.#user.ended();
    };
    this.#intake.readOn();
  }

  came(byteCount: number | null): void {
    this.#intake.came(byteCount);
  }

  taken(bytesLeft: number): void {
    this.#client.taken(bytesLeft);
  }

  ended(): void {
    this.#client.close();
  }

  handle({ family, envelope, message }: Packet): boolean {
    if (family !== "request") return true; // the reader accepts no other
    if (this.#user.handle(message, envelope.transactionId)) return true;
    this.#user.whenRoom(this.#intake.resume);
    return false;
  }

  /** Without a break, refusals that nobody reads would pile up. */
  goesOnAfterSkip(): boolean {
    if (this.#client.hasRoomForMore) return true;
    this.#user.whenRoom(this.#intake.resume);
    return false;
  }

  heard(isWhole: boolean, pendingBytes: number): void {
    this.#client.heard(isWhole, pendingBytes);
  }

  finished(error: PackraftError | undefined): void {
    const close = () => this.#client.close();
    this.#client.endSubscriptions();
    // A client that sends one request may close its sending side before the answer comes.
    if (error === undefined) return this.#client.whenAnswered(close);
    this.#user.broken(error);
    // A client that speaks packraft is told why.
    if (error.code !== "badMagic") this.#user.refuse("", badRequest(error));
    this.#client.whenDrained(close);
  }
}
