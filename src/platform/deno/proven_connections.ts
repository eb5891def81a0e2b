/**
 * The open connections whose other side has shown a valid certificate. A handshake checks it once, and a connection may
 * last for months. Without this, whoever has stolen a key would keep a connection after the authority was changed.
 * And a leader whose certificate has ended would go on leading, though no client can reach it.
 *
 * @module
 */
import type { TLSSocket } from "node:tls";
import { certificatesIn, hasIssued } from "./credentials.ts";

/** Loaded with this file, which only a node with TLS needs: no command should wait for it. */
const { X509Certificate: Certificate } = await import("node:crypto");

interface Shown {
  /** In DER. It is read only when the authorities change. */
  readonly certificate: Uint8Array;
  readonly endsMs: number;
}

export class ProvenConnections {
  readonly #open = new Map<TLSSocket, Shown>();

  /** Notes a connection whose handshake is over, if its certificate is valid. */
  add(socket: TLSSocket): void {
    if (!socket.authorized) return;
    const { raw, valid_to } = socket.getPeerCertificate();
    this.#open.set(socket, { certificate: raw, endsMs: Date.parse(valid_to) });
    socket.once("close", () => this.#open.delete(socket));
  }

  /** Closes those whose certificate has ended. */
  closeEnded(nowMs: number): void {
    for (const [socket, { endsMs }] of this.#open) if (endsMs < nowMs) socket.destroy();
  }

  /**
   * Closes those whose certificate is not from one of the authorities in `ca`. That includes certificates of an
   * authority in between. Their owners connect again, and the handshake decides.
   */
  closeUntrusted(ca: string): void {
    const authorities = certificatesIn(ca, "tls.ca");
    for (const [socket, shown] of this.#open) {
      const certificate = new Certificate(shown.certificate);
      if (!authorities.some((authority) => hasIssued(authority, certificate))) socket.destroy();
    }
  }
}
