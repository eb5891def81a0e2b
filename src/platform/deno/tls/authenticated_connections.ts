/**
 * The open connections whose other side has shown a valid certificate. A handshake checks it once, and a connection may
 * last for months. Without this, whoever has stolen a key would keep a connection after the authority was changed.
 * And a leader whose certificate has ended would go on leading, though no client can reach it.
 *
 * @module
 */
import type { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { isIssuedBy } from "../../../../packraft/mod.ts";

export class ProvenConnections {
  readonly #open = new Map<TLSSocket, { readonly certificate: X509Certificate; readonly endsMs: number }>();

  add(socket: TLSSocket, certificate: X509Certificate, authorityEndsMs: number): void {
    const endsMs = Math.min(Date.parse(certificate.validTo), authorityEndsMs);
    this.#open.set(socket, { certificate, endsMs });
    socket.once("close", () => this.#open.delete(socket));
  }

  /** Closes those whose certificate has ended, or its authority. */
  closeEnded(nowMs: number): void {
    for (const [socket, { endsMs }] of this.#open) if (endsMs < nowMs) socket.destroy();
  }

  /** Closes those whose certificate is not from one of these authorities. */
  closeUntrusted(authorities: readonly X509Certificate[]): void {
    for (const [socket, { certificate }] of this.#open) {
      if (!isIssuedBy(certificate, authorities)) socket.destroy();
    }
  }
}
