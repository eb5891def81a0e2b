/**
 * What TLS changes for a node on this machine: how it opens its ports and its connections.
 *
 * @module
 */
import type { Log, NodeCertificate, TlsConfig } from "../../../node/mod.ts";
import { type Open, openWithoutTls } from "../net/connecting.ts";
import { type CredentialPaths, CredentialsError, readCredentials } from "./credentials.ts";
import type { MakePort } from "../net/listen.ts";
import { followFiles } from "../fs/private_files.ts";
import { TlsIdentity } from "./tls.ts";
import { TlsPort } from "./tls_port.ts";

const DAY_MS = 24 * 60 * 60 * 1_000;
/** From so long before the end of the certificate on, the log says once a day that it has to be renewed. */
const WARNING_MS = 30 * DAY_MS;
/** How often the certificates of open connections are checked for their end. */
const CHECK_MS = 1_000;

export interface TlsDoorOptions {
  readonly tls: TlsConfig;
  readonly clusterId: string;
  readonly node: number;
  readonly tell: Log;
}

export class TlsDoor implements NodeCertificate {
  readonly #options: TlsDoorOptions;
  readonly #paths: CredentialPaths;
  readonly #identity: TlsIdentity;
  readonly #listeners = new Set<() => void>();
  readonly #stopFollowing: () => void;
  readonly #timers: readonly ReturnType<typeof setInterval>[];

  /** @throws {DraftyError} if the files cannot be used */
  constructor(options: TlsDoorOptions) {
    this.#options = options;
    this.#paths = pathsOf(options.tls, options.node);
    this.#identity = new TlsIdentity(this.#read());
    this.#stopFollowing = followFiles(
      Object.values(this.#paths),
      () => this.#renew(),
      (why) =>
        options.tell(`goes on with the certificate that it had, as it cannot use the new files: ${why}`, {
          level: "warn",
          fields: { event: "certificate_reload_failed" },
        }),
    );
    this.#timers = [
      setInterval(() => this.#remind(), DAY_MS),
      setInterval(() => this.#identity.proven.closeEnded(Date.now()), CHECK_MS),
    ];
    this.#remind();
  }

  get cert(): string {
    return this.#identity.credentials.cert;
  }

  get key(): string {
    return this.#identity.credentials.key;
  }

  get ca(): string {
    return this.#identity.credentials.ca;
  }

  get endsMs(): number {
    return this.#identity.credentials.endsMs;
  }

  onChange(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }

  readonly makePort: MakePort = (listeners) => new TlsPort(listeners, this.#identity);

  readonly open: Open = async (...place) => {
    try {
      return await this.#identity.connect(...place);
    } catch (error) {
      const [, , signal] = place;
      if (!this.#options.tls.optional || signal.aborted) throw error;
      return await openWithoutTls(...place);
    }
  };

  close(): void {
    this.#stopFollowing();
    for (const timer of this.#timers) clearInterval(timer);
  }

  /** Uses the files anew. Wrong ones change nothing: one of them may have been replaced, and the other not yet. */
  #renew(): void {
    this.#identity.renew(this.#read());
    this.#options.tell(`uses its new certificate, which ends on ${dateOf(this.endsMs)}`, {
      level: "info",
      fields: { event: "certificate_reloaded" },
    });
    for (const changed of this.#listeners) changed();
  }

  /** What people should know about the certificate, as the rest of a sentence about the node. */
  get warning(): string | undefined {
    const leftMs = this.endsMs - Date.now();
    if (leftMs > WARNING_MS) return undefined;
    const end = leftMs < 0 ? "that has ended" : `that ends in ${Math.floor(leftMs / DAY_MS)} days`;
    const what = this.#identity.credentials.endsWithAuthority ? "authority" : "certificate";
    return `in need of a new ${what}: it has one ${end}, and without one no other node talks to it`;
  }

  #remind(): void {
    if (this.warning !== undefined) this.#options.tell(`is ${this.warning}`, { level: "warn" });
  }

  #read() {
    const { clusterId: cluster, node } = this.#options;
    return readCredentials(this.#paths, { cluster, node }, Date.now());
  }
}

function pathsOf({ ca, cert, key }: TlsConfig, node: number): CredentialPaths {
  if (cert === undefined || key === undefined) {
    throw new CredentialsError(
      "[tls] has no cert and no key, and a node needs both; give their paths, with {node} for the id of the node",
    );
  }
  const own = (path: string) => path.replaceAll("{node}", `${node}`);
  return { ca: own(ca), cert: own(cert), key: own(key) };
}

function dateOf(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10);
}
