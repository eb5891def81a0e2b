/**
 * Forwards a client's connection to another node, for a client that cannot reach that node itself.
 *
 * The relay copies bytes without decoding or retrying them. Sessions, authorization and backpressure
 * therefore work end to end for every kind of request, and a failure looks like any other broken connection.
 *
 * @module
 */
import { type ClientRequestOf, encodePacket } from "../../../packraft/mod.ts";
import type { MemberAddress } from "../../raft/mod.ts";
import type { ByteStream, Platform } from "../../runtime/mod.ts";
import { checkPeerIdentity, Connection, type Session, type TrustConfig } from "../../net/mod.ts";
import { cannotForward, encodeResponse } from "./client_rejections.ts";

/**
 * The timeout for connecting to the target node. It covers the TCP and TLS handshakes on a slow link, and
 * expires before the client gives up on the forwarding.
 */
const CONNECT_TIMEOUT_MS = 1_500;

export interface RelayOptions {
  readonly platform: Pick<Platform, "connect" | "after">;
  readonly trust: TrustConfig;
  readonly address: MemberAddress;
  /**
   * The first request to send to the target node, which asserts the client's identity. The target's response
   * to it is relayed to the client like any other.
   */
  readonly request: ClientRequestOf<"ForwardRequest">;
  readonly transactionId: string;
}

/**
 * Takes over the client's connection, connects to the target node, and then copies bytes in both directions.
 * If connecting fails, the client gets an error response.
 */
export function startRelay(client: Connection, options: RelayOptions): void {
  const { platform, address, trust, request, transactionId } = options;
  const reject = (problem: string) =>
    client.finish(encodeResponse(transactionId, cannotForward(request.node, problem)));
  const onConnect = (stream: ByteStream) => {
    cancelConnect = () => {};
    const problem = checkPeerIdentity(stream, trust, request.node);
    if (problem !== undefined) {
      stream.close();
      return reject(problem);
    }
    const target = new Connection(client.luid, stream, client.host);
    target.chargeTo(client.account.share.holder);
    // The ForwardRequest must precede the client's bytes, because the target accepts a forwarded identity
    // only in the first frame.
    target.output.raw(encodePacket({ family: "request", envelope: { transactionId }, message: request }));
    // If the client closes, close the target connection immediately: waiting for its buffered output to drain
    // would have no timeout. If the target closes, first send the client what is still buffered.
    client.session = new Pipe(client, target, () => target.close());
    target.session = new Pipe(target, client, () => client.shutdown());
    target.flush();
  };
  const cancelTimeout = platform.after(CONNECT_TIMEOUT_MS, () => reject("connect timed out"));
  let cancelConnect = platform.connect(address.host, address.clientPort, {
    onConnect,
    onError: ({ message }) => reject(message),
  });
  client.session = {
    isAccepted: true,
    // Sending more before the response to the ForwardRequest is a protocol error, and closes the connection.
    receive: (_bytes, start) => (client.close(), start),
    receiveEnd: () => client.close(),
    close() {
      cancelTimeout();
      cancelConnect();
    },
  };
}

/**
 * One direction of a relay: copies the input of the `own` connection to the `other`. It accepts no more input
 * until the previous chunk has been written.
 */
class Pipe implements Session {
  readonly isAccepted = true;
  isFinished = false;

  constructor(readonly own: Connection, readonly other: Connection, readonly close: () => void) {}

  /**
   * Whether output is waiting to be sent on this connection. A relay cannot see which requests are pending,
   * so at all other times the idle timeout applies to it.
   */
  get hasPendingResponses(): boolean {
    return this.own.unsentBytes > 0;
  }

  receive(bytes: Uint8Array, start: number, end: number): number {
    if (this.other.unsentBytes > 0) return start;
    // Any input may report that the client is still consuming. The target decodes it, and decides.
    this.own.outputAccount.silentMs = 0;
    this.other.output.raw(bytes.subarray(start, end));
    this.other.flush();
    return end;
  }

  receiveEnd(): void {
    this.own.close();
  }

  fill(): void {
    if (this.other.isPaused && this.own.unsentBytes === 0) this.other.wake();
  }

  shutdown(): void {
    this.isFinished = true;
  }
}
