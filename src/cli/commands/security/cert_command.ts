/**
 * `drafty cert` manages a cluster's private certificate authority (CA).
 *
 * @module
 */
import { type CertificateIdentity, parseCertificateIdentity } from "../../../../packraft/mod.ts";
import { type ClusterConfig, configDirectory } from "../../../config/mod.ts";
import { redactTokens } from "../../../config/secrets.ts";
import { isIpAddress } from "../../../runtime/deno/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { loadConfig } from "../../settings.ts";
import { createCa, issue, isUsableKey } from "./certificate_authority.ts";
import { CertificateFiles } from "./certificate_files.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonLine } from "../../formats/json.ts";
import { table } from "../../terminal/table.ts";
import { parseNodeId } from "../../values.ts";

/** Imported dynamically to keep other commands' startup fast. */
const { relative } = await import("node:path");

const DEFAULT_DIRECTORY = "tls";
export const CA_DAYS = 3_650;
export const CERTIFICATE_DAYS = 365;
const MAX_DAYS = 36_500;
/** Restricted because the name becomes part of a file name. */
const CLIENT_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const HOST_NAME = /^(\*\.)?[A-Za-z0-9._-]{1,253}$/;

export async function runCert(args: Arguments, io: CliIo): Promise<number> {
  const [action, subject, ...more] = args.positionals;
  const files = new CertificateFiles(
    args.values.get("dir") ?? configDirectory(args.values.get("config")) + DEFAULT_DIRECTORY,
  );
  if (action === "init" && subject === undefined) return await init(files, args, io);
  if (action === "show" && subject === undefined) return show(files, args, io);
  if (action === "node" && subject !== undefined && more.length === 0) {
    return await issueNodeCertificate(files, parseNodeId("node", subject), args, io);
  }
  if (action === "client" && subject !== undefined && more.length === 0) {
    return await issueClientCertificate(files, subject, args, io);
  }
  throw new UsageError(
    `invalid arguments "${args.positionals.join(" ")}"; usage: drafty cert init | node N | ` +
      "client NAME | show",
  );
}

async function init(files: CertificateFiles, args: Arguments, io: CliIo): Promise<number> {
  const caCertificates = files.caCertificates();
  const [oldest] = caCertificates;
  if (args.flags.has("retire")) return retire(files, caCertificates, args, io);
  if (oldest !== undefined && !args.flags.has("next")) {
    throw new CommandError(
      "caExists",
      `${files.caPath} already exists; use --next to start a CA rotation`,
    );
  }
  const ca = await createCa({ nowMs: Date.now(), days: parseDays(args, CA_DAYS) });
  files.addCa(ca);
  const key = files.caKeyPath(ca.cert);
  if (args.flags.has("json")) {
    io.out(jsonLine({ ca: files.caPath, key }));
    return EXIT_CODES.success;
  }
  io.out(
    `${files.caPath}  CA certificate: copy to every node and client\n${key}  CA private ` +
      "key: do not distribute\n",
  );
  io.out(
    oldest === undefined
      ? "\nNext, for each node: drafty cert node 1\n"
      : `\nCopy ca.pem to all nodes and clients so that they trust both CAs. Then reissue each certificate\n` +
        "(drafty cert node 1) and deploy it with its new key. Finally, run: drafty cert init --retire\n",
  );
  return EXIT_CODES.success;
}

/** Removes all but the newest CA from `ca.pem`. */
function retire(
  files: CertificateFiles,
  caCertificates: readonly string[],
  args: Arguments,
  io: CliIo,
): number {
  const newest = caCertificates.at(-1);
  if (newest === undefined || caCertificates.length === 1) {
    throw new CommandError(
      "nothingToDo",
      `${files.caPath} has no older CA to retire`,
    );
  }
  const stale = files.all().filter(({ path, certificate }) =>
    path !== files.caPath && !files.isIssuedBy(certificate, [newest])
  ).map(({ path }) => path);
  files.trust([newest]);
  if (stale.length > 0) {
    io.err(
      `no longer valid (not issued by the newest CA): ${stale.join(", ")}; reissue those still in use\n`,
    );
  }
  io.out(
    args.flags.has("json")
      ? jsonLine({ ca: files.caPath, retired: caCertificates.length - 1 })
      : `${files.caPath} now contains only the newest CA; copy it to all nodes and clients\n`,
  );
  return EXIT_CODES.success;
}

async function issueNodeCertificate(
  files: CertificateFiles,
  node: number,
  args: Arguments,
  io: CliIo,
): Promise<number> {
  const config = loadConfig(args);
  const name = `node-${node}`;
  const hosts = resolveHosts(
    config,
    node,
    args.values.get("host")?.split(",") ?? readExistingHosts(files, name),
  );
  await issueCertificate(files, name, { cluster: config.clusterId, node }, hosts, args, io);
  if (args.flags.has("json")) return EXIT_CODES.success;
  const { cert, key } = files.paths(name);
  const settings = config.tls === undefined
    ? ` Add this to every node's configuration:\n\n${formatTlsConfig(files.directory, args)}`
    : "\n";
  io.out(`\nCopy ${files.caPath}, ${cert} and ${key} to the same paths on node ${node}.${settings}`);
  return EXIT_CODES.success;
}

async function issueClientCertificate(
  files: CertificateFiles,
  client: string,
  args: Arguments,
  io: CliIo,
): Promise<number> {
  if (!CLIENT_NAME.test(client)) {
    throw new UsageError(
      `invalid client name ${JSON.stringify(client)}: use up to 64 letters, digits, ".", "_" and "-"`,
    );
  }
  const { clusterId } = loadConfig(args);
  const name = `client-${client}`;
  await issueCertificate(files, name, { cluster: clusterId, client }, [], args, io);
  if (args.flags.has("json")) return EXIT_CODES.success;
  const { cert, key } = files.paths(name);
  io.out(
    `\nCopy ${files.caPath}, ${cert} and ${key} to the client's host, and use them like this:\n\n` +
      `DRAFTY_TLS_CERT=${cert} DRAFTY_TLS_KEY=${key} drafty status\n`,
  );
  return EXIT_CODES.success;
}

/** Issues or renews a certificate. */
async function issueCertificate(
  files: CertificateFiles,
  name: string,
  owner: CertificateIdentity,
  hosts: readonly string[],
  args: Arguments,
  io: CliIo,
): Promise<void> {
  const validity = { nowMs: Date.now(), days: parseDays(args, CERTIFICATE_DAYS) };
  const { cert, key } = files.paths(name);
  const ca = files.newestCa();
  await requireUsableKey(files.caKeyPath(ca.cert), ca.key, "restore it from a backup");
  const foundKey = files.readKey(name);
  const hasKey = foundKey !== undefined;
  const oldKey = canReuseKey(files, name, ca.cert) ? foundKey : undefined;
  if (oldKey !== undefined) await requireUsableKey(key, oldKey, "move it aside to generate a new one");
  const issued = await issue(ca, owner, hosts, validity, oldKey);
  if (hasKey && oldKey === undefined) files.archiveKey(name);
  files.save(name, issued);
  const until = files.expiresAt(issued.cert);
  if (args.flags.has("json")) {
    return io.out(jsonLine({ ca: files.caPath, cert, key, valid_until: until.toISOString() }));
  }
  const newKey = hasKey ? "new private key (the CA changed): copy it too" : "private key";
  io.out(
    `${cert}  valid until ${formatDate(until)}\n${key}  ${
      oldKey === undefined ? newKey : "private key (unchanged)"
    }\n`,
  );
}

/**
 * Keys are not reused across CAs. A rotation is meant to lock out stolen keys, but a node presents its new
 * certificate to anyone who connects, which would make a stolen key usable again.
 */
function canReuseKey(files: CertificateFiles, name: string, ca: string): boolean {
  const before = files.readCertificate(name);
  return before === undefined ? files.caCertificates().length === 1 : files.isIssuedBy(before, [ca]);
}

async function requireUsableKey(path: string, key: string, remedy: string): Promise<void> {
  if (await isUsableKey(key)) return;
  throw new CommandError("badCertificate", `${path} is not a PEM-encoded ECDSA P-256 key; ${remedy}`);
}

function show(files: CertificateFiles, args: Arguments, io: CliIo): number {
  const nowMs = Date.now();
  const caCertificates = files.caCertificates();
  const found = files.all().map(({ path, certificate }) => {
    const { subjectAltName, validFrom } = certificate;
    const { cluster, node, client } = parseCertificateIdentity(subjectAltName) ?? {};
    const [from, until] = [new Date(validFrom), files.expiresAt(certificate.toString())];
    const isTrusted = files.isIssuedBy(certificate, caCertificates);
    const isValid = isTrusted && +from <= nowMs && nowMs < +until;
    return { path, cluster, node, client, from, until, isTrusted, isValid };
  });
  if (args.flags.has("json")) {
    io.out(jsonLine(found.map(({ path, cluster, node, client, from, until, isValid }) => ({
      file: path,
      cluster: cluster ?? null,
      node: node ?? null,
      client: client ?? null,
      valid_from: from.toISOString(),
      valid_until: until.toISOString(),
      is_valid: isValid,
    }))));
    return EXIT_CODES.success;
  }
  const rows = found.map(({ path, cluster, node, client, until, isTrusted, isValid }) => [
    path,
    node === undefined ? client === undefined ? "CA" : `client ${client}` : `node ${node}`,
    cluster ?? null,
    {
      text: isTrusted
        ? `${isValid ? "until" : "no: expired or not yet valid, end date"} ${formatDate(until)}`
        : "no: not issued by a CA in ca.pem",
      style: isValid ? "good" : "bad",
    } as const,
  ]);
  io.out(
    rows.length === 0
      ? `${redactTokens(files.directory)} has no certificates\n`
      : table(["file", "subject", "cluster", "valid"], rows, io),
  );
  return EXIT_CODES.success;
}

/** The host names and addresses that HTTPS clients verify against the certificate. */
function resolveHosts(config: ClusterConfig, node: number, others: readonly string[]): string[] {
  const configured = config.nodes.find(({ id }) => id === node)?.host ?? "";
  const hosts = [...new Set([configured, ...others])].filter((host) => host !== "");
  const bad = hosts.find((host) => !isHost(host));
  if (bad !== undefined) {
    throw new UsageError(
      `invalid certificate host ${JSON.stringify(bad)}: use ASCII names or IP addresses without ` +
        "ports, brackets or spaces: --host db.example,10.0.0.1,fd00::1",
    );
  }
  if (hosts.length > 0) return hosts;
  throw new UsageError(
    `node ${node} is not in ${config.source}; specify its host: --host node${node}.example`,
  );
}

/** Rejects hosts that cannot be encoded, or that clients would never match. */
function isHost(host: string): boolean {
  if (host.includes(":")) return /^[\da-f:.]+$/i.test(host) && URL.canParse(`http://[${host}]`);
  return isIpAddress(host) ? URL.parse(`http://${host}`)?.hostname === host : HOST_NAME.test(host);
}

/** A renewal must keep the existing certificate's hosts, or HTTPS clients would reject it. */
function readExistingHosts(files: CertificateFiles, name: string): string[] {
  const names = files.readCertificate(name)?.subjectAltName ?? "";
  return [...names.matchAll(/(?:^|, )(?:DNS|IP Address):([^,]+)/g)].map(([, host = ""]) => host);
}

function formatTlsConfig(path: string, { values }: Arguments): string {
  const directory = path.startsWith("/")
    ? path
    : relative(configDirectory(values.get("config")), path) || ".";
  const lines = {
    ca: `${directory}/ca.pem`,
    cert: `${directory}/node-{node}.pem`,
    key: `${directory}/node-{node}.key`,
  };
  return ["[tls]", ...Object.entries(lines).map(([name, path]) => `${name} = ${JSON.stringify(path)}`)].join(
    "\n",
  ) +
    "\n";
}

function parseDays(args: Arguments, fallback: number): number {
  const text = args.values.get("days");
  if (text === undefined) return fallback;
  const days = Number(text);
  if (/^\d+$/.test(text) && days >= 1 && days <= MAX_DAYS) return days;
  throw new UsageError(`invalid --days ${text}: expected an integer from 1 to ${MAX_DAYS}`);
}

function formatDate(date: Date): string {
  return date.toISOString().slice(0, 10);
}
