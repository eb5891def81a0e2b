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

certTest("drafty cert makes what a node takes, in files that nobody else can read", async (dir) => {
  const made = await run("cert", "init", "--dir", dir);
  assertMatch(made.out, /its key: it stays here\n\nNext, for each node: drafty cert node 1\n/);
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
  assertStringIncludes(refused.err, "is there already, and is not overwritten");
  await run("cert", "node", "1", "--dir", dir);
  const before = readCredentials(nodeFiles(dir), NODE_1, Date.now());
  assertStringIncludes(
    (await run("cert", "node", "1", "--dir", dir, "--days", "30")).out,
    "the same key as before",
  );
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
  assertStringIncludes((await run("cert", "node", "1", "--dir", dir)).out, "a new key");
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
    assertStringIncludes(err, `host "${host}" does not fit into a certificate; give names`);
  }
  assertEquals(Deno.readTextFileSync(nodeFiles(dir).cert), before);
});

certTest("whoever retires an authority is told which certificates go with it", async (dir) => {
  await run("cert", "init", "--dir", dir);
  for (const node of ["1", "2"]) await run("cert", "node", node, "--dir", dir);
  await run("cert", "init", "--next", "--dir", dir);
  await run("cert", "node", "1", "--dir", dir);
  const { err } = await run("cert", "init", "--retire", "--dir", dir);
  assertStringIncludes(err, `not valid any more: ${dir}/node-2.pem;`);
  assertMatch(
    (await run("cert", "show", "--dir", dir)).out,
    /node 1 +drafty +until.*\n.*node 2 +drafty +no: not from/,
  );
});

certTest("drafty cert names a file that it cannot use", async (dir) => {
  await run("cert", "init", "--dir", dir);
  const errorOf = async (...words: string[]) => (await run("cert", ...words)).err;
  assertStringIncludes(await errorOf("init", "--dir", `${dir}/ca.pem`), "give --dir a directory");
  Deno.writeTextFileSync(nodeFiles(dir).key, "junk");
  assertStringIncludes(await errorOf("node", "1", "--dir", dir), "node-1.key is no key of ECDSA P-256");
  Deno.writeTextFileSync(nodeFiles(dir).ca, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
  assertStringIncludes(await errorOf("show", "--dir", dir), "ca.pem holds a damaged certificate");
});

certTest("a node refuses files that are not its own, not a pair, or open to others", async (dir) => {
  await run("cert", "init", "--dir", dir);
  for (const node of ["1", "2"]) await run("cert", "node", node, "--dir", dir);
  const refuse = (files: ReturnType<typeof nodeFiles>, reason: string, nowMs = Date.now()) =>
    assertThrows(() => readCredentials(files, NODE_1, nowMs), DraftyError, reason);
  refuse(nodeFiles(dir, 2), 'is that of node 2 of cluster "drafty", and this is node 1 of cluster "drafty"');
  refuse({ ...nodeFiles(dir), key: `${dir}/node-2.key` }, "is not the key of the certificate");
  refuse(nodeFiles(dir), "the certificate ended on", Date.now() + 366 * 86_400_000);
  refuse(nodeFiles(dir), "is the clock of this machine right?", Date.now() - 86_400_000);
  refuse({ ...nodeFiles(dir), ca: `${dir}/node-2.pem` }, "is not from an authority in");
  refuse({ ...nodeFiles(dir), ca: `${dir}/node-2.key` }, "holds no certificate");
  refuse({ ...nodeFiles(dir), ca: `${dir}/nothing` }, "there is no such file");
  const { key } = nodeFiles(dir);
  Deno.writeTextFileSync(key, Deno.readTextFileSync(key).replace(/^/gm, "  "));
  refuse(nodeFiles(dir), "node-1.key holds no key that drafty can read; give one in PEM");
  Deno.chmodSync(`${dir}/node-1.key`, 0o640);
  refuse(nodeFiles(dir), "has mode 0640, so that other users can read it: chmod 600");
});

certTest("drafty cert show lists whose certificates there are, and until when", async (dir) => {
  assertStringIncludes((await run("cert", "show", "--dir", dir)).out, "has no certificates");
  const token = `drafty_${"A".repeat(43)}`;
  assertEquals((await run("cert", "show", "--dir", token)).out, "(a token) has no certificates\n");
  await run("cert", "init", "--dir", dir);
  await run("cert", "client", "web", "--dir", dir);
  const { out } = await run("cert", "show", "--dir", dir);
  assertMatch(out, /client-web.pem +client web +drafty +until 20/);
  const shown = JSON.parse((await run("cert", "show", "--dir", dir, "--json")).out);
  assertSpelling(shown);
  assertEquals(shown.map(({ client }: { client: string | null }) => client), [null, "web"]);
});

certTest("drafty cert says what is wrong with what was typed", async (dir) => {
  const errorOf = async (...words: string[]) => (await run("cert", ...words, "--dir", dir)).err;
  assertStringIncludes(await errorOf("node", "1"), "has no authority; make one first: drafty cert init");
  assertStringIncludes(await errorOf("nod", "1"), "give init, node N, client NAME or show");
  assertStringIncludes(await errorOf("client", "../x"), "is no name");
  assertStringIncludes(await errorOf("node", "9"), "say where others find it: --host");
  assertStringIncludes(await errorOf("init", "--days", "0"), "give 1 to 36500");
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
  assertThrows(() => readCredentials(files, NODE_1, Date.now()), DraftyError, "RSA with at least 2048 bits");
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
    const [change, reason] of [
      [{ extension: new x509.ExtendedKeyUsageExtension([serverAuth]) }, "is not for clients"],
      [{ extension: new x509.ExtendedKeyUsageExtension([clientAuth]) }, "is not for servers"],
      [{ extension: new x509.BasicConstraintsExtension(true) }, "is that of an authority"],
      [{ extension: new x509.CertificatePolicyExtension(["1.2.3.4"], true) }, "has a critical extension"],
      [{ hash: "SHA-1" }, "is signed with SHA-1"],
    ] as const
  ) assertThrows(await reading(change), DraftyError, reason);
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
      assertThrows(take, DraftyError, `${path} has a certificate without its end`);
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
  assertThrows(
    () => readCredentials(nodeFiles(dir), NODE_1, endsMs + 1),
    DraftyError,
    "make a new authority",
  );

  const ended = await makeAuthority({ nowMs: Date.now() - 5 * 86_400_000, days: 2 });
  Deno.writeTextFileSync(nodeFiles(dir).ca, ended.cert);
  assertMatch((await run("cert", "node", "1", "--dir", dir)).err, /ended on .*drafty cert init --next/);
});
