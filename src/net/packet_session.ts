/**
 * The framing of packraft, for client and peer connections.
 *
 * @module
 */
import { countRequests, type Packet, type PacketReader, PackraftError } from "../../packraft/mod.ts";
import type { Connection, Session } from "./connection.ts";
import { formatProtocolError, respondToWrongPort } from "./wrong_port.ts";

/**
 * The CPU cost that is charged to the scheduler for each packet, as the number of bytes that take as long to
 * process. It allows about 1,000 packets per event loop iteration. Small packets cost CPU time too: 8,000
 * pipelined reads took 100 ms.
 */
const PACKET_COST_BYTES = 2_816;
/**
 * The CPU cost that is charged to the scheduler for each put in a packet after the first, as the number of
 * bytes that take as long to process.
 */
const PUT_COST_BYTES = 128;

export abstract class PacketSession implements Session {
  readonly connection: Connection;
  protected readonly reader: PacketReader;

  constructor(connection: Connection, reader: PacketReader) {
    this.connection = connection;
    this.reader = reader;
  }

  /** Handles one complete packet. The packet's bytes may be views of the connection's read buffer. */
  protected abstract handle(packet: Packet): void;

  get pendingBytes(): number {
    return this.reader.pendingBytes - this.reader.unreadBytes;
  }

  receive(bytes: Uint8Array, start: number, end: number): number {
    const { reader } = this;
    if (reader.unreadBytes === 0) reader.push(bytes.subarray(start, end));
    try {
      const packet = reader.next();
      if (packet === undefined) return end;
      const offset = end - reader.unreadBytes;
      const count = packet.family === "request" ? Math.max(1, countRequests(packet.message)) : 1;
      this.connection.host.scheduler.spend(PACKET_COST_BYTES + (count - 1) * PUT_COST_BYTES);
      this.handle(packet);
      return offset;
    } catch (error) {
      this.#fail(error);
      return end;
    }
  }

  receiveEnd(): void {
    try {
      this.reader.end();
    } catch (error) {
      this.#fail(error);
    }
  }

  close(): void {
    this.reader.close();
  }

  /** Ends a connection whose input is malformed or truncated. */
  protected reject(error: PackraftError): void {
    respondToWrongPort(this.connection, error);
  }

  #fail(error: unknown): void {
    if (!(error instanceof PackraftError)) throw error;
    this.connection.warn(error.code, `closed, ${formatProtocolError(error)}`);
    this.reject(error);
  }
}
