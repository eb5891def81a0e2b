/**
 * A client connection that carries one watch.
 *
 * @module
 */
import { concat } from "@std/bytes";
import { type ClientRequest, type ClientResponse, encodePacket, PacketReader } from "../../packraft/mod.ts";
import type { ByteStream, Platform } from "../../src/runtime/mod.ts";

const BUFFER_BYTES = 16 * 1024;

export class WatchConnection {
  readonly #onResponse: (response: ClientResponse | "refused") => void;
  readonly #buffer = new Uint8Array(BUFFER_BYTES);
  readonly #reader = new PacketReader({ families: ["response"], copiesPackets: true });
  readonly #cancel: () => void;
  #stream: ByteStream | undefined;
  #isClosed = false;

  /** @param onResponse receives each response, then `"refused"` when the connection ends */
  constructor(
    platform: Pick<Platform, "connect">,
    port: number,
    { clusterUid, query }: { readonly clusterUid: string; readonly query: Uint8Array },
    onResponse: (response: ClientResponse | "refused") => void,
  ) {
    this.#onResponse = onResponse;
    this.#cancel = platform.connect("", port, {
      onConnect: (stream) =>
        this.#start(stream, [
          // Any node would serve the watch, so verify that it belongs to the right cluster.
          { type: "HelloRequest", clusterId: "", clusterUid },
          { type: "SubscribeRequest", query },
        ]),
      onError: () => this.#end(),
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel();
    this.#stream?.close();
  }

  #start(stream: ByteStream, requests: readonly ClientRequest[]): void {
    this.#stream = stream;
    stream.start({
      onRead: (byteCount) => this.#handle(byteCount),
      onWritten: () => {},
      onError: () => this.#end(),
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
      if (packet.family !== "response" || this.#isClosed) continue;
      if (packet.message.type !== "HelloResponse") this.#onResponse(packet.message);
    }
    if (!this.#isClosed) this.#stream?.read(this.#buffer);
  }

  #end(): void {
    if (this.#isClosed) return;
    this.close();
    this.#onResponse("refused");
  }
}
