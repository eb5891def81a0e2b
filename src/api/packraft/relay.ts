/**
 * Forwards a client's connection to another node, for a client that cannot reach that node itself.
 *
 * The relay copies bytes without decoding or retrying them. Sessions, authorization and backpressure therefore
 * work end to end for every kind of request, and a failure looks like any other broken connection.
 *
 * @module
 */
import { type ClientRequestOf, encodePacket } from "../../../packraft/mod.ts";
import type { MemberAddress } from "../../raft/mod.ts";
import type { ByteStream, LoopBudget, Platform } from "../../runtime/mod.ts";
import { checkPeerIdentity, type TrackedConnection, type TrustConfig } from "../../net/mod.ts";
import { cannotForward } from "./client_rejections.ts";

/** Per direction. A side is not read again until its last chunk has been written. */
const BUFFER_BYTES = 16 * 1024;
/** Covers the TCP and TLS handshakes on a slow link, and expires before the client gives up on the forwarding. */
const CONNECT_TIMEOUT_MS = 1_500;

export interface RelayOptions {
  readonly platform: Pick<Platform, "connect" | "after">;
  readonly trust: TrustConfig;
  readonly budget: LoopBudget;
  readonly address: MemberAddress;
  /** Asserts the client's identity. The target's response to it reaches the client like any other. */
  readonly request: ClientRequestOf<"ForwardRequest">;
  readonly transactionId: string;
}

export class Relay {
  readonly #client: TrackedConnection<ByteStream>;
  readonly #options: RelayOptions;
  readonly #requests = new Uint8Array(BUFFER_BYTES);
  readonly #responses = new Uint8Array(BUFFER_BYTES);
  readonly #cancelConnect: () => void;
  readonly #cancelTimeout: () => void;
  #target: ByteStream | undefined;

  /** The client's stream must have no read or write in flight. */
  constructor(client: TrackedConnection<ByteStream>, options: RelayOptions) {
    const { platform, address } = options;
    this.#client = client;
    this.#options = options;
    this.#cancelTimeout = platform.after(CONNECT_TIMEOUT_MS, () => this.#reject("connect timed out"));
    this.#cancelConnect = platform.connect(address.host, address.clientPort, {
      onConnect: (target) => this.#start(target),
      onError: ({ message }) => this.#reject(message),
    });
  }

  /** A read from the client completed. */
  onRead(byteCount: number | null): void {
    if (byteCount === null) return this.#client.close();
    this.#options.budget.spend(byteCount);
    this.#client.recordRead(true, 0);
    this.#target?.write(this.#requests.subarray(0, byteCount));
  }

  /** A write to the client made progress. */
  onWritten(bytesLeft: number): void {
    if (bytesLeft > 0) return this.#client.recordWriteProgress();
    this.#client.recordWriteComplete();
    if (this.#target === undefined) this.#client.close(); // that was the rejection
    else this.#read(this.#target, this.#responses);
  }

  /** Closes the connection to the target. */
  close(): void {
    this.#cancelTimeout();
    if (this.#target === undefined) this.#cancelConnect();
    else this.#target.close();
  }

  #start(target: ByteStream): void {
    const { trust, request, transactionId, budget } = this.#options;
    const problem = checkPeerIdentity(target, trust, request.node);
    if (problem !== undefined) {
      target.close();
      return this.#reject(problem);
    }
    this.#cancelTimeout();
    this.#target = target;
    target.start({
      onRead: (byteCount) => {
        if (byteCount === null) return this.#client.close();
        budget.spend(byteCount);
        this.#writeToClient(this.#responses.subarray(0, byteCount));
      },
      onWritten: (bytesLeft) => {
        if (bytesLeft === 0) this.#read(this.#client.stream, this.#requests);
      },
      onError: () => this.#client.close(),
    });
    // Must precede the client's bytes: the target accepts an identity only from the first frame.
    target.write(encodePacket({ family: "request", envelope: { transactionId }, message: request }));
    target.read(this.#responses);
  }

  /** Shares the listener's budget, so that bulk transfers cannot delay Raft messages. */
  #read(stream: ByteStream, buffer: Uint8Array): void {
    if (this.#client.isClosed) return;
    const { budget } = this.#options;
    if (budget.hasCapacity) stream.read(buffer);
    else budget.whenAvailable(() => this.#read(stream, buffer));
  }

  #writeToClient(bytes: Uint8Array): void {
    this.#client.recordWriteStart();
    this.#client.stream.write(bytes);
  }

  #reject(problem: string): void {
    const { request, transactionId } = this.#options;
    this.close();
    const message = cannotForward(request.node, problem);
    this.#writeToClient(encodePacket({ family: "response", envelope: { transactionId }, message }));
  }
}
