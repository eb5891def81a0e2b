/**
 * What the soak runs: bundled programs with the shipped runtime flags, TLS and a token, as `drafty init` sets them up.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { formatTokenTable } from "../../../src/auth/mod.ts";
import { createCa, issue } from "../../../src/cli/commands/security/certificate_authority.ts";
import { newToken, sha256 } from "../../../src/cli/commands/security/token_command.ts";
import { V8_FLAGS } from "../../../src/cli/self.ts";
import type { TlsOptions } from "../../../src/client/public.ts";
import { createBundle } from "../../../tools/build.ts";
import { PERMISSIONS } from "../../../tools/permissions.ts";
import { NodeCluster, type NodeClusterOptions } from "../../support/processes/cluster.ts";
import { draftyCommand } from "../../support/processes/supervised_node.ts";

const CLUSTER = "soak";
const VARIABLE = "DRAFTY_SOAK_DIRECTORY";
const FLAGS = ["--no-config", ...PERMISSIONS, V8_FLAGS];

export interface Credentials {
  readonly tls: TlsOptions<string>;
  readonly token?: string;
}

/** The files that all clusters of a run share. Deno's KV client can trust only one CA per process. */
export class Deployment implements Disposable {
  private constructor(
    readonly directory: string,
    readonly credentials: Credentials,
    /** A wrong token, a client certificate from another CA, and the wrong CA for the nodes' certificates. */
    readonly wrongCredentials: Readonly<Record<string, Credentials>>,
  ) {}

  static async create(): Promise<Deployment> {
    const directory = Deno.makeTempDirSync({ prefix: "drafty-soak-" });
    const write = (name: string, text: string) =>
      Deno.writeTextFileSync(`${directory}/${name}`, text, { mode: 0o600 });
    const validity = { nowMs: Date.now(), days: 365 };
    const ca = await createCa(validity);
    const foreignCa = await createCa(validity);
    const token = newToken();
    write("ca.pem", ca.cert);
    const tokenHash = await sha256(token);
    write("tokens.toml", formatTokenTable({ name: "admin", role: "admin", tokenHash, scope: undefined }));
    for (const node of [1, 2, 3]) {
      const { cert, key } = await issue(ca, { cluster: CLUSTER, node }, ["127.0.0.1", "localhost"], validity);
      write(`node-${node}.pem`, cert);
      write(`node-${node}.key`, key);
    }
    const application = fileURLToPath(import.meta.resolve("./application.ts"));
    write("application.mjs", await createBundle(application));
    write("drafty.js", await createBundle());
    // The first process to run a script fills Deno's caches, and would keep 65 MB more than the others.
    await draftyCommand(["help"], `${directory}/drafty.js`, FLAGS).output();
    const foreign = await issue(foreignCa, { cluster: CLUSTER, client: "admin" }, [], validity);
    const deployment = new Deployment(
      directory,
      { tls: { ca: ca.cert }, token },
      {
        "wrong token": { tls: { ca: ca.cert }, token: newToken() },
        "wrong certificate": { tls: { ca: ca.cert, ...foreign } },
        "wrong CA": { tls: { ca: foreignCa.cert }, token },
      },
    );
    addEventListener("unload", deployment.#remove);
    return deployment;
  }

  /** Configures three nodes without starting them. */
  createCluster(storage?: NodeClusterOptions["storage"]): NodeCluster {
    const { directory, credentials } = this;
    const tables = `[access]\ntokens = "${directory}/tokens.toml"\n\n[tls]\nca = "${directory}/ca.pem"\n` +
      `cert = "${directory}/node-{node}.pem"\nkey = "${directory}/node-{node}.key"\n\n`;
    const security = { tables, credentials };
    const cluster = new NodeCluster({ clusterId: CLUSTER, hasHttp: true, storage, security });
    for (const node of cluster.nodes) {
      node.program = `${directory}/drafty.js`;
      node.permissions = FLAGS;
    }
    return cluster;
  }

  /**
   * The environment for a process that uses Deno's KV client, which takes its CA only from a variable that is read at
   * startup. That process calls {@linkcode Deployment.inherit}.
   */
  get environment(): Record<string, string> {
    return {
      DENO_CERT: `${this.directory}/ca.pem`,
      DENO_KV_ACCESS_TOKEN: this.credentials.token!,
      [VARIABLE]: this.directory,
    };
  }

  /** Returns the parent process's deployment, if it passed one. The parent removes the files. */
  static inherit(): Deployment | undefined {
    const directory = Deno.env.get(VARIABLE);
    if (directory === undefined) return undefined;
    const tls = { ca: Deno.readTextFileSync(`${directory}/ca.pem`) };
    return new Deployment(directory, { tls, token: Deno.env.get("DENO_KV_ACCESS_TOKEN")! }, {});
  }

  [Symbol.dispose](): void {
    removeEventListener("unload", this.#remove);
    this.#remove();
  }

  readonly #remove = (): void => Deno.removeSync(this.directory, { recursive: true });
}
