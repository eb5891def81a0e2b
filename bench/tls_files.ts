/**
 * Certificates for a cluster on this machine, for benchmarks and tests.
 *
 * @module
 */
import { issue, makeAuthority } from "../src/cli/commands/security/certificate_authority.ts";
import { CertificateFiles } from "../src/cli/commands/security/certificate_files.ts";

const DAYS = 2;

export class TlsFiles {
  readonly #files: CertificateFiles;
  readonly #cluster: string;

  constructor(folder: string, cluster = "local") {
    this.#files = new CertificateFiles(`${folder}/tls`);
    this.#cluster = cluster;
  }

  /** The certificates of all authorities that the cluster trusts. */
  get ca(): string {
    return this.#files.authorities().join("");
  }

  /** The table for the configuration. */
  get table(): string {
    const own = this.#files.pathsOf("node-{node}");
    return `[tls]\nca = "${this.#files.authorityPath}"\ncert = "${own.cert}"\nkey = "${own.key}"\n`;
  }

  /** Makes another authority, which is trusted beside those that there are. */
  async addAuthority(): Promise<void> {
    this.#files.addAuthority(await makeAuthority({ nowMs: Date.now(), days: DAYS }));
  }

  /** Only the newest authority is trusted from now on. */
  retire(): void {
    this.#files.trust(this.#files.authorities().slice(-1));
  }

  /** Makes the certificates of nodes 1 to `nodeCount`, by the newest authority. */
  async certify(nodeCount: number): Promise<void> {
    const validity = { nowMs: Date.now(), days: DAYS };
    for (let node = 1; node <= nodeCount; node++) {
      const name = `node-${node}`;
      const owner = { cluster: this.#cluster, node };
      const authority = this.#files.newestAuthority();
      this.#files.keep(name, await issue(authority, owner, ["localhost"], validity, this.#files.keyOf(name)));
    }
  }
}
