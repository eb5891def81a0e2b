/**
 * TLS 1.3 between nodes, both with a certificate.
 *
 * Certificates that do not count are not refused here: the node gets a connection whose proof says what is wrong. So it
 * can say so to the other side, and in its own log. Deno checks in either case that the other side has the key of the
 * certificate that it shows, if it can read that. So its word is not enough (`packraft/tls/certificate_check.ts`).
 *
 * A resumed session proves nothing. Deno hands out a ticket after every handshake, also after one with a certificate
 * that does not count, and calls every resumed session authorized. So anybody could come back as any node. The tickets
 * cannot be switched off.
 *
 * @module
 */
import type { X509Certificate } from "node:crypto";
import type { Server } from "node:net";
import type { SecureContext, TLSSocket } from "node:tls";
import {
  type CertifiedName,
  genuineCertificate,
  isIssuedBy,
  nameInCertificate,
} from "../../../../packraft/mod.ts";
import { type ByteStream, NO_CERTIFICATE, type Proof } from "../../../node/mod.ts";
import type { Traffic } from "../../../observability/metrics/mod.ts";
import { hideTlsChain, limitTlsIntake } from "../workarounds/node_sockets.ts";
import { certificatesIn, type Credentials, lastEndMsOf } from "./credentials.ts";
import { NetStream } from "./net_stream.ts";

/** Loaded with this file, which only a node with TLS needs: no command should wait for it. */
const { connect, createSecureContext, createServer } = await import("node:tls");
const { X509Certificate: Certificate } = await import("node:crypto");

const VERSION = { minVersion: "TLSv1.3" } as const;

/** The credentials of a node, in use. */
export class TlsIdentity {
  readonly proven = new ProvenConnections();
  #credentials: Credentials;
  #context: SecureContext;

  constructor(credentials: Credentials) {
    this.#credentials = credentials;
    this.#context = contextOf(credentials);
  }

  get credentials(): Credentials {
    return this.#credentials;
  }

  /** New connections use these from now on. Open ones end if their other side is trusted no more. */
  renew(credentials: Credentials): void {
    this.#context = contextOf(credentials);
    this.#credentials = credentials;
    this.proven.closeUntrusted(certificatesIn(credentials.ca, "tls.ca"));
  }

  /** Opens a connection to an IP address. */
  connect(address: string, port: number, signal: AbortSignal, traffic: Traffic): Promise<ByteStream> {
    const options = {
      host: address,
      port,
      secureContext: this.#context,
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
      allowHalfOpen: true, // else the end of the other side closes the socket, with what has not been read
    };
    const socket = connect(options);
    socket.setNoDelay(true);
    hideTlsChain(socket);
    socket.once("connect", () => limitTlsIntake(socket));
    const abort = () => socket.destroy();
    signal.addEventListener("abort", abort, { once: true });
    return new Promise<ByteStream>((resolve, reject) => {
      socket.once("secureConnect", () => resolve(new NetStream(socket, this.prove(socket), traffic)));
      socket.on("error", (error) => reject(plainErrorOf(error)));
      socket.once("close", () => reject(new Error(REASONS.ECONNRESET)));
    }).finally(() => signal.removeEventListener("abort", abort));
  }

  /** What the other side has proved in its handshake. From now on the connection ends when that proof does. */
  prove(socket: TLSSocket): Proof {
    const refused = (problem: string) => ({ name: undefined, problem });
    const { raw, subjectaltname, valid_from: from, valid_to: to } = socket.getPeerCertificate() ?? {};
    if (to === undefined) return NO_CERTIFICATE;
    if (socket.isSessionReused()) {
      return refused("it resumes a TLS session, and its certificate counts only in a full handshake");
    }
    const name = nameInCertificate(subjectaltname);
    if (!(Date.now() <= Date.parse(to))) return refused(`its certificate ended on ${to}`);
    if (!(Date.parse(from) <= Date.now())) {
      return refused(`its certificate begins on ${from} only; is a clock wrong?`);
    }
    const genuine = genuineCertificate((bytes) => new Certificate(bytes), raw, this.#credentials.ca);
    if (genuine === undefined) {
      return refused("its certificate is not from an authority that is trusted here");
    }
    const authorityEndsMs = lastEndMsOf(genuine.issuers);
    if (authorityEndsMs < Date.now()) {
      return refused(`the authority of its certificate ended on ${new Date(authorityEndsMs).toISOString()}`);
    }
    if (!socket.authorized) return refused(unfitnessOf(name));
    if (name === undefined) return refused("its certificate names neither a node nor a client");
    this.proven.add(socket, genuine.certificate, authorityEndsMs);
    return { name, problem: "" };
  }

  /** A server for handshakes on sockets that somebody else accepts. */
  makeServer(): Server {
    const { ca, cert, key } = this.#credentials;
    return createServer({
      ...VERSION,
      ca,
      cert,
      key,
      requestCert: true,
      rejectUnauthorized: false,
      allowHalfOpen: true,
      // None: the port has its own limit. Deno's timer would keep each failed handshake in memory for two minutes.
      handshakeTimeout: -1, // 0 stands for the default
    });
  }
}

/** What happens before the end of the handshake, in the words that people get without TLS. */
const REASONS = {
  ECONNREFUSED: "Connection refused",
  ECONNRESET: "closed the connection during the TLS handshake; does it use TLS?",
};

function plainErrorOf(error: Error): Error {
  const [, reason] = Object.entries(REASONS).find(([code]) => "code" in error && error.code === code) ?? [];
  return reason === undefined ? error : new Error(reason, { cause: error });
}

function contextOf({ ca, cert, key }: Credentials): SecureContext {
  return createSecureContext({ ...VERSION, ca, cert, key });
}

/** Why Deno refuses a certificate that a trusted authority has made. Deno itself gives no true reason. */
function unfitnessOf(name: CertifiedName | undefined): string {
  if (name?.client !== undefined) {
    return "it shows the certificate of a client, which is not made for this use";
  }
  return "its certificate is from a trusted authority, but not fit for a node: it has to be for both servers and " +
    "clients, be no authority itself, and not be signed with SHA-1";
}

/**
 * The open connections whose other side has shown a valid certificate. A handshake checks it once, and a connection may
 * last for months. Without this, whoever has stolen a key would keep a connection after the authority was changed.
 * And a leader whose certificate has ended would go on leading, though no client can reach it.
 */
class ProvenConnections {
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
