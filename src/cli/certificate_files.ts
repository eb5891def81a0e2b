/**
 * The directory of `drafty cert`: the authorities of a cluster, and the certificates that they have made.
 *
 * `ca.pem` holds the certificates of all authorities that the cluster trusts, the newest last. `ca-ID.key` is the key of
 * one of them. A node or a client has `NAME.pem` and `NAME.key`. No key is ever overwritten.
 *
 * @module
 */
import type { X509Certificate } from "node:crypto";
import type { KeyPair } from "./authority.ts";
import { CommandError } from "./errors.ts";

/** Loaded with this file: no other command should wait for it. */
const { X509Certificate: Certificate } = await import("node:crypto");

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^]+?-----END CERTIFICATE-----\n?/g;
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
    return certificatesIn(readIfThere(this.authorityPath) ?? "");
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
    const path = this.keyPathOf(cert);
    const key = readIfThere(path);
    if (key !== undefined) return { cert, key };
    throw new CommandError(
      "noSecretFile",
      `${path} is missing, the key of the authority; certificates are made where it is`,
    );
  }

  addAuthority({ cert, key }: KeyPair): void {
    Deno.mkdirSync(this.directory, { recursive: true, mode: DIRECTORY_MODE });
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
      return certificatesIn(readIfThere(path) ?? "").map((pem) => ({
        path,
        certificate: new Certificate(pem),
      }));
    });
  }
}

function certificatesIn(text: string): string[] {
  return [...text.matchAll(CERTIFICATE)].map(([pem]) => `${pem.trimEnd()}\n`);
}

function readIfThere(path: string): string | undefined {
  try {
    return Deno.readTextFileSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

function readDirectory(path: string): string[] {
  try {
    return [...Deno.readDirSync(path)].map(({ name }) => name);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
}

function writeNew(path: string, text: string): void {
  Deno.writeTextFileSync(path, text, { createNew: true, mode: FILE_MODE });
}

/** A reader sees the old file or the new one, and never half of one. */
function replace(path: string, text: string): void {
  const unfinished = `${path}.unfinished`;
  Deno.writeTextFileSync(unfinished, text, { mode: FILE_MODE });
  Deno.renameSync(unfinished, path);
}
