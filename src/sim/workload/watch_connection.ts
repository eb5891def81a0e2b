/**
 * A connection on which a node tells one client what happens, for as long as both want.
 *
 * @module
 */
import { concat } from "@std/bytes";
import {
  type ClientRequest,
  type ClientResponse,
  encodePacket,
  PacketReader,
} from "../../../packraft/mod.ts";
import type { ByteStream, Platform } from "../../node/mod.ts";

const BUFFER_BYTES = 16 * 1024;

export class Hearing {
  readonly #told: (response: ClientResponse | "refused") => void;
  readonly #buffer = new Uint8Array(BUFFER_BYTES);
  readonly #reader = new PacketReader({ families: ["response"], copiesPackets: true });
  readonly #cancel: () => void;
  #stream: ByteStream | undefined;
  #isOver = false;

  /** @param told is given each response, and `"refused"` when nothing more will come */
  constructor(
    platform: Pick<Platform, "connect">,
    port: number,
    { clusterUid, question }: { readonly clusterUid: string; readonly question: Uint8Array },
    told: (response: ClientResponse | "refused") => void,
  ) {
    this.#told = told;
    this.#cancel = platform.connect("", port, {
      opened: (stream) =>
        this.#begin(stream, [
          // Any node tells what happens where it is: it has to be the right cluster.
          { type: "HelloRequest", clusterId: "", clusterUid },
          { type: "SubscribeRequest", question },
        ]),
      failed: () => this.#end(),
    });
  }

  /** The client wants to hear no more. */
  close(): void {
    this.#isOver = true;
    this.#cancel();
    this.#stream?.close();
  }

  #begin(stream: ByteStream, requests: readonly ClientRequest[]): void {
    this.#stream = stream;
    stream.begin({
      came: (byteCount) => this.#handle(byteCount),
      taken: () => {},
      ended: () => this.#end(),
    });
    stream.write(
      concat(
        requests.map((message) =>
          encodePacket({ family: "request", envelope: { transactionId: message.type }, message })
        ),
      ),
    );
    stream.read(this.#buffer);
  }

  #handle(byteCount: number | null): void {
    if (byteCount === null) return this.#end();
    this.#reader.push(this.#buffer.subarray(0, byteCount));
    for (let packet = this.#reader.next(); packet !== undefined; packet = this.#reader.next()) {
      if (packet.family !== "response" || this.#isOver) continue;
      if (packet.message.type !== "HelloResponse") this.#told(packet.message);
    }
    if (!this.#isOver) this.#stream?.read(this.#buffer);
  }

  #end(): void {
    if (this.#isOver) return;
    this.close();
    this.#told("refused");
  }
}
