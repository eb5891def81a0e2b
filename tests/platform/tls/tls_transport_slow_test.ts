/** Which TLS files a node accepts at startup and on a reload, and when it warns about them. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { rootCertificates } from "node:tls";
import { issueCertificate, TRUSTED_CA } from "../../support/certificates.ts";
import "reflect-metadata"; // must precede @peculiar/x509
import * as x509 from "@peculiar/x509";
import { createCa, issue, type KeyPair } from "../../../src/cli/commands/security/certificate_authority.ts";
import { RpcClient } from "../../../src/client/mod.ts";
import { CredentialsError } from "../../../src/platform/tls/credentials.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { testOnLoopback } from "../../support/loopback.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

const HOUR_MS = 3_600_000;
const NODE = { cluster: "local", node: 1 };
const OWN = await issueCertificate(NODE);

class TlsNode extends HttpCluster {
  constructor() {
    super(1, '[tls]\nca = "{directory}/ca"\ncert = "{directory}/cert"\nkey = "{directory}/key"');
    this.install({ ca: TRUSTED_CA.cert, ...OWN });
  }

  install(files: Partial<KeyPair> & { ca?: string }): void {
    for (const [name, text] of Object.entries(files)) {
      Deno.writeTextFileSync(`${this.directory}/${name}`, text, { mode: 0o600 });
    }
  }

  async ping(files?: Partial<KeyPair> & { ca?: string }): Promise<void> {
    const tls = { ca: TRUSTED_CA.cert, ...files };
    using client = new RpcClient({ servers: this.servers, tls, timeoutMs: WAIT_TIMEOUT_MS });
    await client.ping();
  }

  waitForEvent(event: string): Promise<string> {
    return eventually(event, WAIT_TIMEOUT_MS, () => this.log.lines({ event })[0]);
  }
}

/** The trusted CA with the same name and key, but permitted only URIs with the host "local". */
async function createConstrainedCa(): Promise<string> {
  const { subject, publicKey, notBefore, notAfter, extensions } = new x509.X509Certificate(TRUSTED_CA.cert);
  const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const key = x509.PemConverter.decodeFirst(TRUSTED_CA.key);
  const constraint = new x509.Extension("2.5.29.30", true, Uint8Array.fromHex("300ba009300786056c6f63616c"));
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: subject,
    publicKey,
    notBefore,
    notAfter,
    signingAlgorithm: algorithm,
    signingKey: await crypto.subtle.importKey("pkcs8", key, algorithm, false, ["sign"]),
    extensions: [...extensions, constraint],
  });
  return certificate.toString("pem");
}

const SHAPES: Record<string, (pair: KeyPair) => KeyPair> = {
  "blank lines": ({ cert, key }) => ({ cert, key: `\n${key.replaceAll("\n", "\r\n\r\n")}` }),
  "its certificate after it": ({ cert, key }) => ({ cert: key + cert, key: key + cert }),
  "its certificate before it": ({ cert, key }) => ({ cert: cert + key, key: cert + key }),
};

for (const [name, reshape] of Object.entries(SHAPES)) {
  testOnLoopback(`nodes and clients accept a key with ${name}`, async () => {
    await using node = new TlsNode();
    node.install(reshape(OWN));
    await node.start(1);
    await node.ping(reshape(await issueCertificate({ cluster: "local", client: "web" })));
  });
}

testOnLoopback("nodes and clients accept the same indented CA file", async () => {
  const ca = TRUSTED_CA.cert.replaceAll(/^/gm, "  ");
  await using node = new TlsNode();
  node.install({ ca });
  await node.start(1);
  await node.ping({ ca });
});

testOnLoopback("a node does not start with files that fail a handshake with themselves", async () => {
  await using node = new TlsNode();
  node.install({ ca: await createConstrainedCa() });
  await assertRejects(() => node.start(1), CredentialsError, "URI name constraint");
  node.install({ ca: TRUSTED_CA.cert + rootCertificates.join("\n") });
  await assertRejects(() => node.start(1), CredentialsError, "without the system's roots");
});

testOnLoopback("a reload keeps the previous files until the new ones pass the handshake", async () => {
  await using node = new TlsNode();
  await node.start(1);
  node.install({ ca: await createConstrainedCa() });
  assertMatch(await node.waitForEvent("certificate_reload_failed"), /handshake with themselves/);
  await node.ping();
  assertEquals(node.log.count({ event: "certificate_reloaded" }), 0);
  node.install({ ca: TRUSTED_CA.cert });
  await node.waitForEvent("certificate_reloaded");
});

testOnLoopback("a 24-hour certificate causes a warning only after a missed renewal", async () => {
  const issueAged = (hours: number) =>
    issue(TRUSTED_CA, NODE, ["127.0.0.1"], { nowMs: Date.now() - hours * HOUR_MS, days: 1 });
  await using node = new TlsNode();
  node.install(await issueAged(16));
  await node.start(1);
  assertEquals(node.log.lines({ event: "certificate_expiring" }), []);
  using client = Deno.createHttpClient({ caCerts: [TRUSTED_CA.cert] });
  const metrics = await (await fetch(`https://127.0.0.1:${node.address(1).httpPort}/metrics`, { client }))
    .text();
  const readHours = (name: string) =>
    Number(metrics.match(`\ndrafty_certificate_${name}_timestamp_seconds (.*)`)![1]) / 3_600;
  assertEquals(Math.round(readHours("expiration") - readHours("renewal_due")), 6);
  node.install(await issueAged(20));
  assertMatch(await node.waitForEvent("certificate_expiring"), /certificate expires in 4 h/);
});

testOnLoopback("a new certificate does not hide that its CA is due for renewal", async () => {
  const ca = await createCa({ nowMs: Date.now() - 355 * 24 * HOUR_MS, days: 365 });
  await using node = new TlsNode();
  node.install({ ca: ca.cert, ...await issueCertificate(NODE, { ca }) });
  await node.start(1);
  assertMatch(await node.waitForEvent("certificate_expiring"), /CA certificate expires in 10 days/);
});
