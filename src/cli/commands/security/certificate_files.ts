/**
 * The directory of `drafty cert`: the authorities of a cluster, and the certificates that they have made.
 *
 * `ca.pem` holds the certificates of all authorities that the cluster trusts, the newest last. `ca-ID.key` is the key of
 * one of them. A node or a client has `NAME.pem` and `NAME.key`. No key is ever overwritten: one that is replaced
 * stays as `NAME.old-ID.key`.
 *
 * @module
 */
import type { X509Certificate } from "node:crypto";
import { isIssuedBy, issuersOf, pemsIn } from "../../../../packraft/mod.ts";
import { lastEndMsOf } from "../../../platform/deno/tls/credentials.ts";
import type { KeyPair } from "./certificate_authority.ts";
import { CommandError } from "../../errors.ts";
import { IoError } from "../../terminal/io.ts";

/** Loaded with this file: no other command should wait for it. */
const { X509Certificate: Certificate } = await import("node:crypto");

const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;
/** This much of the fingerprint names the key of an authority. */
const ID_CHARACTERS = 8;

export class CertificateFiles {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  get authorityPath(): string {
    return `${this.directory}/ca.pem`;
  }

  /** The certificates of the trusted authorities, the newest last; none before the first is made. */
  authorities(): string[] {
    return certificatesIn(readIfThere(this.authorityPath) ?? "", this.authorityPath);
  }

  /** The newest authority, with its key. */
  newestAuthority(): KeyPair {
    const cert = this.authorities().at(-1);
    if (cert === undefined) {
      throw new CommandError(
        "noAuthority",
        `${this.directory} has no authority; make one first: drafty cert init`,
      );
    }
    const { validTo } = new Certificate(cert);
    if (Date.parse(validTo) < Date.now()) {
      throw new CommandError(
        "noAuthority",
        `the authority in ${this.authorityPath} ended on ${validTo}; make a new one first: drafty cert init --next`,
      );
    }
    const path = this.keyPathOf(cert);
    const key = readIfThere(path);
    if (key !== undefined) return { cert, key };
    throw new CommandError(
      "noSecretFile",
      `${path} is missing, the key of the authority; certificates are made where it is`,
    );
  }

  addAuthority({ cert, key }: KeyPair): void {
    attempt(this.directory, () => Deno.mkdirSync(this.directory, { recursive: true, mode: DIRECTORY_MODE }));
    writeNew(this.keyPathOf(cert), key);
    this.trust([...this.authorities(), cert]);
  }

  /** From now on `ca.pem` has these authorities. */
  trust(authorities: readonly string[]): void {
    replace(this.authorityPath, authorities.join(""));
  }

  keyPathOf(authority: string): string {
    const id = new Certificate(authority).fingerprint256.replaceAll(":", "").slice(0, ID_CHARACTERS);
    return `${this.directory}/ca-${id.toLowerCase()}.key`;
  }

  /** The paths of the certificate and the key with this name. */
  pathsOf(name: string): { readonly cert: string; readonly key: string } {
    return { cert: `${this.directory}/${name}.pem`, key: `${this.directory}/${name}.key` };
  }

  /** The key with this name; undefined if it has none yet. */
  keyOf(name: string): string | undefined {
    return readIfThere(this.pathsOf(name).key);
  }

  /** The certificate with this name; undefined if it has none yet. */
  certificateOf(name: string): X509Certificate | undefined {
    const path = this.pathsOf(name).cert;
    const [pem] = certificatesIn(readIfThere(path) ?? "", path);
    return pem === undefined ? undefined : new Certificate(pem);
  }

  /** Whether one of these authorities has made the certificate, or is it. */
  isFrom(certificate: X509Certificate, authorities: readonly string[]): boolean {
    return isIssuedBy(certificate, authorities.map((pem) => new Certificate(pem)));
  }

  /** When the certificate ends, or its authority if that is earlier. */
  endOf(pem: string): Date {
    const certificate = new Certificate(pem);
    const issuers = issuersOf(certificate, this.authorities().map((one) => new Certificate(one)));
    const authorityEndsMs = issuers.length === 0 ? Infinity : lastEndMsOf(issuers);
    return new Date(Math.min(Date.parse(certificate.validTo), authorityEndsMs));
  }

  /** Takes the key with this name out of use. */
  setKeyAside(name: string): void {
    const id = crypto.randomUUID().slice(0, ID_CHARACTERS);
    const { key } = this.pathsOf(name);
    attempt(key, () => Deno.renameSync(key, this.pathsOf(`${name}.old-${id}`).key));
  }

  /** Keeps a certificate in the place of an older one, and its key if that is new. */
  keep(name: string, { cert, key }: KeyPair): void {
    const paths = this.pathsOf(name);
    if (this.keyOf(name) === undefined) writeNew(paths.key, key);
    replace(paths.cert, cert);
  }

  /** All certificates that are there, with the names of their files. */
  all(): { readonly path: string; readonly certificate: X509Certificate }[] {
    const names = [...readDirectory(this.directory)].filter((name) => name.endsWith(".pem")).sort();
    return names.flatMap((name) => {
      const path = `${this.directory}/${name}`;
      return certificatesIn(readIfThere(path) ?? "", path).map((pem) => ({
        path,
        certificate: new Certificate(pem),
      }));
    });
  }
}

function certificatesIn(text: string, path: string): string[] {
  const found = pemsIn(text).map((pem) => `${pem}\n`);
  try {
    for (const pem of found) new Certificate(pem);
  } catch {
    throw new CommandError(
      "badCertificate",
      `${path} holds a damaged certificate; put a copy of the file in its place`,
    );
  }
  return found;
}

function readIfThere(path: string): string | undefined {
  return attempt(path, () => unlessMissing(() => Deno.readTextFileSync(path)));
}

function readDirectory(path: string): string[] {
  return attempt(path, () => unlessMissing(() => [...Deno.readDirSync(path)].map(({ name }) => name))) ?? [];
}

function unlessMissing<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

function writeNew(path: string, text: string): void {
  attempt(path, () => Deno.writeTextFileSync(path, text, { createNew: true, mode: FILE_MODE }));
}

/** A reader sees the old file or the new one, and never half of one. */
function replace(path: string, text: string): void {
  const unfinished = `${path}.unfinished`;
  attempt(path, () => {
    Deno.writeTextFileSync(unfinished, text, { mode: FILE_MODE });
    Deno.renameSync(unfinished, path);
  });
}

function attempt<Result>(path: string, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    throw new IoError(`cannot use ${path}`, error, "give --dir a directory that can be read and written");
  }
}
