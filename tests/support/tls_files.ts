/**
 * Certificates for local clusters in benchmarks and tests.
 *
 * @module
 */
import { createCa, issue } from "../../src/cli/commands/security/certificate_authority.ts";
import { CertificateFiles } from "../../src/cli/commands/security/certificate_files.ts";

const DAYS = 2;

export class TlsFiles {
  readonly #files: CertificateFiles;
  readonly #cluster: string;

  constructor(folder: string, cluster = "local") {
    this.#files = new CertificateFiles(`${folder}/tls`);
    this.#cluster = cluster;
  }

  /** All trusted CA certificates, as PEM. */
  get ca(): string {
    return this.#files.caCertificates().join("");
  }

  /** The `[tls]` configuration table. */
  get table(): string {
    const own = this.#files.paths("node-{node}");
    return `[tls]\nca = "${this.#files.caPath}"\ncert = "${own.cert}"\nkey = "${own.key}"\n`;
  }

  /** Creates an additional trusted CA. */
  async addCa(): Promise<void> {
    this.#files.addCa(await createCa({ nowMs: Date.now(), days: DAYS }));
  }

  /** Stops trusting all but the newest CA. */
  retire(): void {
    this.#files.trust(this.#files.caCertificates().slice(-1));
  }

  /** Issues certificates for nodes 1 to `nodeCount` from the newest CA. */
  async issueNodeCertificates(nodeCount: number): Promise<void> {
    const validity = { nowMs: Date.now(), days: DAYS };
    for (let node = 1; node <= nodeCount; node++) {
      const name = `node-${node}`;
      const owner = { cluster: this.#cluster, node };
      const ca = this.#files.newestCa();
      this.#files.save(
        name,
        await issue(ca, owner, ["localhost"], validity, this.#files.readKey(name)),
      );
    }
  }
}
