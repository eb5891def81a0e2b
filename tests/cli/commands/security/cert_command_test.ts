/** `drafty cert` as a person uses it, and whether a node takes what it makes. */
import { X509Certificate } from "node:crypto";
import * as x509 from "@peculiar/x509";
import { assertEquals, assertMatch, assertNotEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { DraftyError } from "../../../../packraft/mod.ts";
import { makeAuthority } from "../../../../src/cli/commands/security/certificate_authority.ts";
import { parseClusterConfig } from "../../../../src/config/mod.ts";
import { readCredentials } from "../../../../src/platform/deno/tls/credentials.ts";
import { altered, CLUSTER, HOME } from "../../../platform/deno/certificates.ts";
import { assertSpelling, permitted, run } from "../../capture.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/cert_command.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("read", "write");

function certTest(name: string, test: (directory: string) => Promise<void>): void {
  Deno.test({
    name: named(name),
    ignore: !isAllowed,
    async fn() {
      const directory = Deno.makeTempDirSync({ prefix: "drafty-cert-" });
      try {
        await test(`${directory}/tls`);
      } finally {
        Deno.removeSync(directory, { recursive: true });
      }
    },
  });
}

function nodeFiles(directory: string, node = 1) {
  return {
    ca: `${directory}/ca.pem`,
    cert: `${directory}/node-${node}.pem`,
    key: `${directory}/node-${node}.key`,
  };
}

const NODE_1 = { cluster: "drafty", node: 1 };

function normalize(text: string, directory: string): string {
  return text.replaceAll(directory, "DIR").replace(/\d{4}-\d\d-\d\d([T ]\d\d:[\d:.]+Z?)?/g, "DATE")
    .replace(/\w{3} +\d+ [\d:]{8} \d{4} GMT/g, "DATE")
    .replace(/ca-[0-9a-f]{8}/g, "ca-ID")
    .replace(/(?<=\S) {2,}/g, "  "); // column widths depend on the directory's length
}

certTest("drafty cert makes what a node takes, in files that nobody else can read", async (dir) => {
  const made = await run("cert", "init", "--dir", dir);
  golden("init", normalize(made.out, dir));
  const { out } = await run("cert", "node", "1", "--dir", dir);
  const { tls } = parseClusterConfig(
    out.slice(out.indexOf("[tls]")) + '[[nodes]]\nid = 1\nhost = "a"\npeer_port = 1\nclient_port = 2\n',
    "what it says",
  );
  assertEquals(tls, {
    ...nodeFiles(dir),
    cert: `${dir}/node-{node}.pem`,
    key: `${dir}/node-{node}.key`,
    optional: false,
  });
  const { endsMs } = readCredentials(nodeFiles(dir), NODE_1, Date.now());
  assertEquals(Math.round((endsMs - Date.now()) / 86_400_000), 365);
  for (const { name } of Deno.readDirSync(dir)) {
    assertEquals([name, (Deno.statSync(`${dir}/${name}`).mode ?? 0) & 0o777], [name, 0o600]);
  }
});

certTest("drafty cert overwrites no key, and renews a certificate for the same one", async (dir) => {
  await run("cert", "init", "--dir", dir);
  const refused = await run("cert", "init", "--dir", dir);
  assertEquals(refused.exitCode, 3);
  golden("init-existing", normalize(refused.err, dir));
  await run("cert", "node", "1", "--dir", dir);
  const before = readCredentials(nodeFiles(dir), NODE_1, Date.now());
  golden("renew", normalize((await run("cert", "node", "1", "--dir", dir, "--days", "30")).out, dir));
  const after = readCredentials(nodeFiles(dir), NODE_1, Date.now());
  assertEquals([after.key === before.key, after.cert === before.cert], [true, false]);
});

certTest("one authority replaces another in three steps, and each leaves what nodes take", async (dir) => {
  await run("cert", "init", "--dir", dir);
  await run("cert", "node", "1", "--dir", dir);
  const take = () => readCredentials(nodeFiles(dir), NODE_1, Date.now());
  assertEquals((await run("cert", "init", "--retire", "--dir", dir)).exitCode, 1);
  assertStringIncludes((await run("cert", "init", "--next", "--dir", dir)).out, "drafty cert init --retire");
  take();
  await run("cert", "node", "1", "--dir", dir);
  take();
  assertEquals((await run("cert", "init", "--retire", "--dir", dir)).exitCode, 0);
  take();
});

certTest("another authority certifies no old key, which may be stolen, and none is lost", async (dir) => {
  await run("cert", "init", "--dir", dir);
  await run("cert", "node", "1", "--dir", dir);
  const key = () => readCredentials(nodeFiles(dir), NODE_1, Date.now()).key;
  const stolen = key();
  await run("cert", "init", "--next", "--dir", dir);
  golden("renew-with-new-ca", normalize((await run("cert", "node", "1", "--dir", dir)).out, dir));
  const renewed = key();
  assertNotEquals(renewed, stolen);
  await run("cert", "node", "1", "--dir", dir);
  assertEquals(key(), renewed);
  const aside = [...Deno.readDirSync(dir)].filter(({ name }) => name.startsWith("node-1.old-"));
  assertEquals(aside.map(({ name }) => Deno.readTextFileSync(`${dir}/${name}`)), [stolen]);
});

certTest("a renewal keeps the hosts of a certificate, unless it is told others", async (dir) => {
  await run("cert", "init", "--dir", dir);
  const hostsAfter = async (...words: string[]) => {
    await run("cert", "node", "1", "--dir", dir, ...words);
    return new X509Certificate(Deno.readTextFileSync(nodeFiles(dir).cert)).subjectAltName ?? "";
  };
  const first = await hostsAfter("--host", "db.example,10.1.1.1,fd00::1");
  assertMatch(first, /db.example.*10.1.1.1.*fd00/i);
  assertEquals(await hostsAfter(), first);
  assertMatch(await hostsAfter("--host", "other.example"), /127.0.0.1, DNS:other.example$/);
});

certTest("a host that no certificate can name is refused, and the old certificate stays", async (dir) => {
  await run("cert", "init", "--dir", dir);
  await run("cert", "node", "1", "--dir", dir, "--host", "*.db.example");
  const before = Deno.readTextFileSync(nodeFiles(dir).cert);
  for (
    const host of ["10.0.0.1:8001", "https://db.example", "10.0.0", "[::1]", " db.example", "bücher.example"]
  ) {
    const { exitCode, err } = await run("cert", "node", "1", "--dir", dir, "--host", `ok.example,${host}`);
    assertEquals(exitCode, 2, err);
    golden("invalid-host", err.replace(host, "HOST"));
  }
  assertEquals(Deno.readTextFileSync(nodeFiles(dir).cert), before);
});

certTest("whoever retires an authority is told which certificates go with it", async (dir) => {
  await run("cert", "init", "--dir", dir);
  for (const node of ["1", "2"]) await run("cert", "node", node, "--dir", dir);
  await run("cert", "init", "--next", "--dir", dir);
  await run("cert", "node", "1", "--dir", dir);
  const { err } = await run("cert", "init", "--retire", "--dir", dir);
  golden("retire", normalize(err, dir));
  golden("show-retired", normalize((await run("cert", "show", "--dir", dir)).out, dir));
});

certTest("drafty cert names a file that it cannot use", async (dir) => {
  await run("cert", "init", "--dir", dir);
  const errorOf = async (...words: string[]) => (await run("cert", ...words)).err;
  golden("not-a-directory", normalize(await errorOf("init", "--dir", `${dir}/ca.pem`), dir));
  Deno.writeTextFileSync(nodeFiles(dir).key, "junk");
  golden("corrupt-key", normalize(await errorOf("node", "1", "--dir", dir), dir));
  Deno.writeTextFileSync(nodeFiles(dir).ca, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
  golden("corrupt-ca", normalize(await errorOf("show", "--dir", dir), dir));
});

certTest("a node refuses files that are not its own, not a pair, or open to others", async (dir) => {
  await run("cert", "init", "--dir", dir);
  for (const node of ["1", "2"]) await run("cert", "node", node, "--dir", dir);
  const refuse = (files: ReturnType<typeof nodeFiles>, name: string, nowMs = Date.now()) => {
    const { message } = assertThrows(() => readCredentials(files, NODE_1, nowMs), DraftyError);
    golden(name, normalize(message, dir));
  };
  refuse(nodeFiles(dir, 2), "wrong-node");
  refuse({ ...nodeFiles(dir), key: `${dir}/node-2.key` }, "wrong-key");
  refuse(nodeFiles(dir), "expired", Date.now() + 366 * 86_400_000);
  refuse(nodeFiles(dir), "not-yet-valid", Date.now() - 86_400_000);
  refuse({ ...nodeFiles(dir), ca: `${dir}/node-2.pem` }, "untrusted");
  refuse({ ...nodeFiles(dir), ca: `${dir}/node-2.key` }, "empty-ca");
  refuse({ ...nodeFiles(dir), ca: `${dir}/nothing` }, "missing-file");
  const { key } = nodeFiles(dir);
  Deno.writeTextFileSync(key, Deno.readTextFileSync(key).replace(/^/gm, "  "));
  refuse(nodeFiles(dir), "unreadable-key");
  Deno.chmodSync(`${dir}/node-1.key`, 0o640);
  refuse(nodeFiles(dir), "key-mode");
});

certTest("drafty cert show lists whose certificates there are, and until when", async (dir) => {
  golden("show-empty", normalize((await run("cert", "show", "--dir", dir)).out, dir));
  const token = `drafty_${"A".repeat(43)}`;
  const redacted = (await run("cert", "show", "--dir", token)).out;
  assertEquals(redacted.includes(token), false);
  golden("show-redacted", redacted);
  await run("cert", "init", "--dir", dir);
  await run("cert", "client", "web", "--dir", dir);
  const { out } = await run("cert", "show", "--dir", dir);
  golden("show", normalize(out, dir));
  const shown = JSON.parse((await run("cert", "show", "--dir", dir, "--json")).out);
  assertSpelling(shown);
  assertEquals(shown.map(({ client }: { client: string | null }) => client), [null, "web"]);
});

certTest("drafty cert says what is wrong with what was typed", async (dir) => {
  const errorOf = async (...words: string[]) => (await run("cert", ...words, "--dir", dir)).err;
  golden("missing-ca", normalize(await errorOf("node", "1"), dir));
  golden("unknown-subcommand", await errorOf("nod", "1"));
  golden("invalid-client-name", await errorOf("client", "../x"));
  assertStringIncludes(await errorOf("node", "9"), "--host");
  golden("invalid-days", await errorOf("init", "--days", "0"));
});

certTest("a node refuses a key that TLS cannot use, before it opens a port with it", async (dir) => {
  await run("cert", "init", "--dir", dir);
  await run("cert", "node", "1", "--dir", dir);
  const files = nodeFiles(dir);
  const weak = await crypto.subtle.generateKey(
    {
      name: "RSASSA-PKCS1-v1_5",
      hash: "SHA-256",
      modulusLength: 1_024,
      publicExponent: Uint8Array.of(1, 0, 1),
    },
    true,
    ["sign", "verify"],
  );
  const { extensions } = new x509.X509Certificate(Deno.readTextFileSync(files.cert));
  const made = await x509.X509CertificateGenerator.createSelfSigned({
    name: "CN=weak",
    keys: weak,
    extensions,
  });
  Deno.writeTextFileSync(files.cert, made.toString("pem"));
  const { message } = assertThrows(() => readCredentials(files, NODE_1, Date.now()), DraftyError);
  golden("weak-key", normalize(message, dir));
});

certTest("a node refuses a certificate of its own that the other nodes would refuse", async (dir) => {
  Deno.mkdirSync(dir);
  const [files, name] = [nodeFiles(dir), { cluster: CLUSTER, node: 1 }];
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const reading = async (change: Parameters<typeof altered>[1]) => {
    const { cert, key } = await altered(name, change);
    Deno.writeTextFileSync(files.ca, HOME.cert);
    Deno.writeTextFileSync(files.cert, cert);
    Deno.writeTextFileSync(files.key, key, { mode: 0o600 });
    return () => readCredentials(files, name, Date.now());
  };
  for (
    const [change, section] of [
      [{ extension: new x509.ExtendedKeyUsageExtension([serverAuth]) }, "server-only"],
      [{ extension: new x509.ExtendedKeyUsageExtension([clientAuth]) }, "client-only"],
      [{ extension: new x509.BasicConstraintsExtension(true) }, "ca-as-leaf"],
      [{ extension: new x509.CertificatePolicyExtension(["1.2.3.4"], true) }, "critical-extension"],
      [{ hash: "SHA-1" }, "sha1"],
    ] as const
  ) golden(section, normalize(assertThrows(await reading(change), DraftyError).message, dir));
  (await reading({ hash: "SHA-384" }))();
});

certTest(
  "a node gives TLS its certificates in the form that TLS reads, and takes no half file",
  async (dir) => {
    await run("cert", "init", "--dir", dir);
    await run("cert", "init", "--next", "--dir", dir);
    await run("cert", "node", "1", "--dir", dir);
    const files = nodeFiles(dir);
    const take = () => readCredentials(files, NODE_1, Date.now());
    const usual = take();
    for (const path of [files.ca, files.cert]) {
      const text = Deno.readTextFileSync(path);
      // With a byte order mark, and as `cat` joins files that lack their last line break.
      for (const odd of [`\ufeff${text}`, text.replace("-\n-", "--")]) {
        Deno.writeTextFileSync(path, odd);
        assertEquals(take(), usual);
      }
      // The request for a certificate is none, though it begins with the same words.
      Deno.writeTextFileSync(path, HOME.cert.replaceAll("CERTIFICATE", "CERTIFICATE REQUEST") + text);
      assertEquals(take(), usual);
      Deno.writeTextFileSync(path, text + HOME.cert.slice(0, 100));
      golden("truncated-file", assertThrows(take, DraftyError).message.replaceAll(path, "FILE"));
      Deno.writeTextFileSync(path, text);
    }
  },
);

certTest("a certificate ends with its authority", async (dir) => {
  await run("cert", "init", "--dir", dir, "--days", "2");
  const made = JSON.parse((await run("cert", "node", "1", "--dir", dir, "--json")).out);
  const [authority, own] = JSON.parse((await run("cert", "show", "--dir", dir, "--json")).out);
  const endsMs = Date.parse(authority.valid_until);
  assertEquals([made.valid_until, own.valid_until], [authority.valid_until, authority.valid_until]);
  const taken = readCredentials(nodeFiles(dir), NODE_1, endsMs);
  assertEquals([taken.endsMs, taken.endsWithAuthority], [endsMs, true]);
  const { message } = assertThrows(() => readCredentials(nodeFiles(dir), NODE_1, endsMs + 1), DraftyError);
  golden("expired-ca", normalize(message, dir));

  const ended = await makeAuthority({ nowMs: Date.now() - 5 * 86_400_000, days: 2 });
  Deno.writeTextFileSync(nodeFiles(dir).ca, ended.cert);
  golden("issue-with-expired-ca", normalize((await run("cert", "node", "1", "--dir", dir)).err, dir));
});
