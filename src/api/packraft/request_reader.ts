/**
 * The read side of a client connection.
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
import { badRequest } from "./client_rejections.ts";
import { type PacketHandler, PacketReceiver, type ReadResources, WrongPortResponder } from "../../net/mod.ts";
import type { StreamHandler, Timers } from "../../runtime/mod.ts";

interface RequestReaderHandler {
  readonly timers: Pick<Timers, "after">;
  /** Returns false if reading must pause. */
  handle(request: ClientRequest, transactionId: string): boolean;
  whenCanRead(run: () => void): void;
  /** Sends an error response for a malformed frame. */
  reject(transactionId: string, rejection: ClientResponse): void;
  onProtocolError(error: PackraftError): void;
  /** Called after input was processed. */
  onInput?(): void;
  onClose(): void;
}

/** Reads one client's requests, with backpressure. After EOF, closes once all responses have been sent. */
export class RequestReader implements StreamHandler, PacketHandler {
  readonly #client: ClientConnection;
  readonly #reader: PacketReader;
  readonly #receiver: PacketReceiver;
  readonly #budget: ReadResources["budget"];
  readonly #handler: RequestReaderHandler;
  #wrongPort: WrongPortResponder | undefined;

  constructor(
    client: ClientConnection,
    resources: ReadResources,
    handler: RequestReaderHandler,
  ) {
    this.#client = client;
    this.#budget = resources.budget;
    this.#handler = handler;
    // Zero-copy: the replica copies whatever it retains, so the next read may overwrite the request.
    this.#reader = new PacketReader({ families: ["request"] });
    this.#receiver = new PacketReceiver(client.stream, this.#reader, this, resources);
  }

  start(): void {
    this.#client.stream.start(this);
    this.#client.onClose = () => {
      this.#receiver.close();
      this.#wrongPort?.cancel();
      this.#handler.onClose();
    };
    this.#receiver.readNext();
  }

  onRead(byteCount: number | null): void {
    const reader = this.#client.relay ?? this.#receiver;
    if (byteCount === null) this.#end(() => reader.onRead(null));
    else reader.onRead(byteCount);
  }

  onWritten(bytesLeft: number): void {
    (this.#wrongPort ?? this.#client.relay ?? this.#client).onWritten(bytesLeft);
  }

  onError(): void {
    this.#end(() => this.#client.close());
  }

  /** A proxy that fails ends thousands of connections together, each with its subscriptions. */
  #end(work: () => void): void {
    if (this.#budget.hasCapacity) this.#budget.measure(work);
    else this.#budget.whenAvailable(work, true);
  }

  handle({ family, envelope, message }: Packet): boolean {
    if (family !== "request") return true; // unreachable: the reader filters by family
    this.#client.requestCount++;
    if (this.#handler.handle(message, envelope.transactionId)) return true;
    if (this.#client.relay === undefined) this.#pause();
    else this.#yieldToRelay();
    return false;
  }

  #pause(): void {
    this.#client.isPaused = true;
    this.#handler.whenCanRead(() => {
      this.#client.isPaused = false;
      this.#receiver.resume();
    });
  }

  #yieldToRelay(): void {
    // The client did not wait for the response, and the relay would miss the bytes already read.
    if (this.#reader.hasUnread) return this.#client.close();
    this.#client.recordRead(true, 0);
    this.#receiver.close();
  }

  recordRead(completedFrame: boolean, pendingBytes: number): void {
    this.#client.recordRead(completedFrame, pendingBytes);
    if (!this.#client.isClosed) this.#handler.onInput?.();
  }

  onEnd(error: PackraftError | undefined): void {
    const close = () => this.#client.close();
    this.#client.unsubscribeAll();
    // A one-shot client may half-close before its response is ready.
    if (error === undefined) return this.#client.whenIdle(close);
    this.#handler.onProtocolError(error);
    if (
      error.code === "badMagic" && this.#client.requestCount === 0 && !this.#client.hasRequestsInFlight &&
      this.#client.writeCount === 0
    ) {
      this.#wrongPort = new WrongPortResponder(error, this.#client, this.#handler.timers);
      return this.#wrongPort.writeNext();
    }
    // Send the error only to clients that speak packraft.
    if (error.code !== "badMagic") this.#handler.reject("", badRequest(error));
    this.#client.whenDrained(close);
  }
}
