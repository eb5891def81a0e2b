/**
 * `drafty cert`: a small private authority for the certificates of a cluster.
 *
 * @module
 */
import { type CertifiedName, nameInCertificate } from "../../../../packraft/mod.ts";
import { type ClusterConfig, loadClusterConfig } from "../../../config/mod.ts";
import { withoutTokens } from "../../../config/secrets.ts";
import { isAddress } from "../../../platform/deno/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { issue, isUsableKey, makeAuthority } from "./certificate_authority.ts";
import { CertificateFiles } from "./certificate_files.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonLine } from "../../formats/json.ts";
import { table } from "../../terminal/table.ts";
import { nodeNumber } from "../../values.ts";

const DEFAULT_DIRECTORY = "tls";
const AUTHORITY_DAYS = 3_650;
const CERTIFICATE_DAYS = 365;
const MAX_DAYS = 36_500;
/** The characters allowed in a client's name: it becomes the name of a file. */
const CLIENT_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const HOST_NAME = /^(\*\.)?[A-Za-z0-9._-]{1,253}$/;

export async function runCert(given: Arguments, io: CliIo): Promise<number> {
  const [action, who, ...more] = given.positionals;
  const files = new CertificateFiles(given.values.get("dir") ?? DEFAULT_DIRECTORY);
  if (action === "init" && who === undefined) return await init(files, given, io);
  if (action === "show" && who === undefined) return show(files, given, io);
  if (action === "node" && who !== undefined && more.length === 0) {
    return await certifyNode(files, nodeNumber("node", who), given, io);
  }
  if (action === "client" && who !== undefined && more.length === 0) {
    return await certifyClient(files, who, given, io);
  }
  throw new UsageError(
    `drafty cert ${given.positionals.join(" ")} is not understood; give init, node N, client NAME or show`,
  );
}

async function init(files: CertificateFiles, given: Arguments, io: CliIo): Promise<number> {
  const authorities = files.authorities();
  const [oldest] = authorities;
  if (given.flags.has("retire")) return retire(files, authorities, given, io);
  if (oldest !== undefined && !given.flags.has("next")) {
    throw new CommandError(
      "authorityExists",
      `${files.authorityPath} is there already, and is not overwritten; for another authority beside it, give --next`,
    );
  }
  const authority = await makeAuthority({ nowMs: Date.now(), days: daysOf(given, AUTHORITY_DAYS) });
  files.addAuthority(authority);
  const key = files.keyPathOf(authority.cert);
  if (given.flags.has("json")) {
    io.out(jsonLine({ ca: files.authorityPath, key }));
    return EXIT_CODES.done;
  }
  io.out(
    `${files.authorityPath}  its certificate, for every node and every client\n${key}  its key: it stays here\n`,
  );
  io.out(
    oldest === undefined
      ? "\nNext, for each node: drafty cert node 1\n"
      : "\nCopy ca.pem to all nodes and clients, so that they trust both authorities. Then make each certificate anew\n" +
        "(drafty cert node 1) and copy it with its new key; and last: drafty cert init --retire\n",
  );
  return EXIT_CODES.done;
}

/** From now on only the newest authority is trusted. */
function retire(
  files: CertificateFiles,
  authorities: readonly string[],
  given: Arguments,
  io: CliIo,
): number {
  const newest = authorities.at(-1);
  if (newest === undefined || authorities.length === 1) {
    throw new CommandError(
      "nothingToDo",
      `${files.authorityPath} has no older authority, and was not changed`,
    );
  }
  const stale = files.all().filter(({ path, certificate }) =>
    path !== files.authorityPath && !files.isFrom(certificate, [newest])
  ).map(({ path }) => path);
  files.trust([newest]);
  if (stale.length > 0) {
    io.err(
      `not from the newest authority, and so not valid any more: ${
        stale.join(", ")
      }; make anew those that are in use\n`,
    );
  }
  io.out(
    given.flags.has("json")
      ? jsonLine({ ca: files.authorityPath, retired: authorities.length - 1 })
      : `${files.authorityPath} has the newest authority only: copy it to all nodes and clients\n`,
  );
  return EXIT_CODES.done;
}

async function certifyNode(
  files: CertificateFiles,
  node: number,
  given: Arguments,
  io: CliIo,
): Promise<number> {
  const config = loadClusterConfig(given.values.get("config"));
  const name = `node-${node}`;
  const hosts = hostsOf(config, node, given.values.get("host")?.split(",") ?? hostsIn(files, name));
  await certify(files, name, { cluster: config.clusterId, node }, hosts, given, io);
  if (given.flags.has("json")) return EXIT_CODES.done;
  const { cert, key } = files.pathsOf(name);
  io.out(
    `\nCopy ${files.authorityPath}, ${cert} and ${key} to the machine of node ${node}, to the same places. ` +
      `The configuration of all nodes says:\n\n${tableOf(files)}`,
  );
  return EXIT_CODES.done;
}

async function certifyClient(
  files: CertificateFiles,
  client: string,
  given: Arguments,
  io: CliIo,
): Promise<number> {
  if (!CLIENT_NAME.test(client)) {
    throw new UsageError(
      `client ${JSON.stringify(client)} is no name; give up to 64 letters, digits, ".", "_" and "-"`,
    );
  }
  const { clusterId } = loadClusterConfig(given.values.get("config"));
  const name = `client-${client}`;
  await certify(files, name, { cluster: clusterId, client }, [], given, io);
  if (given.flags.has("json")) return EXIT_CODES.done;
  const { cert, key } = files.pathsOf(name);
  io.out(
    `\nCopy ${files.authorityPath}, ${cert} and ${key} to the machine of the client, and name them there:\n\n` +
      `DRAFTY_TLS_CERT=${cert} DRAFTY_TLS_KEY=${key} drafty status\n`,
  );
  return EXIT_CODES.done;
}

/** Makes a certificate, or renews it. */
async function certify(
  files: CertificateFiles,
  name: string,
  owner: CertifiedName,
  hosts: readonly string[],
  given: Arguments,
  io: CliIo,
): Promise<void> {
  const validity = { nowMs: Date.now(), days: daysOf(given, CERTIFICATE_DAYS) };
  const { cert, key } = files.pathsOf(name);
  const authority = files.newestAuthority();
  await requireUsableKey(files.keyPathOf(authority.cert), authority.key, "put a copy of it in its place");
  const foundKey = files.keyOf(name);
  const hasKey = foundKey !== undefined;
  const oldKey = keepsKey(files, name, authority.cert) ? foundKey : undefined;
  if (oldKey !== undefined) await requireUsableKey(key, oldKey, "move it away, and a new one is made");
  const pair = await issue(authority, owner, hosts, validity, oldKey);
  if (hasKey && oldKey === undefined) files.setKeyAside(name);
  files.keep(name, pair);
  const until = files.endOf(pair.cert);
  if (given.flags.has("json")) {
    return io.out(jsonLine({ ca: files.authorityPath, cert, key, valid_until: until.toISOString() }));
  }
  const newKey = hasKey ? "a new key, as the authority is another: copy it too" : "its key";
  io.out(
    `${cert}  valid until ${dateOf(until)}\n${key}  ${
      oldKey === undefined ? newKey : "the same key as before"
    }\n`,
  );
}

/**
 * A key is not carried over to another authority. People change the authority to shut out a stolen key, and a node shows
 * its new certificate to whoever connects: with that, the stolen key would open everything again.
 */
function keepsKey(files: CertificateFiles, name: string, authority: string): boolean {
  const before = files.certificateOf(name);
  return before === undefined ? files.authorities().length === 1 : files.isFrom(before, [authority]);
}

async function requireUsableKey(path: string, key: string, remedy: string): Promise<void> {
  if (await isUsableKey(key)) return;
  throw new CommandError("badCertificate", `${path} is no key of ECDSA P-256 in PEM; ${remedy}`);
}

function show(files: CertificateFiles, given: Arguments, io: CliIo): number {
  const nowMs = Date.now();
  const authorities = files.authorities();
  const found = files.all().map(({ path, certificate }) => {
    const { subjectAltName, validFrom } = certificate;
    const { cluster, node, client } = nameInCertificate(subjectAltName) ?? {};
    const [from, until] = [new Date(validFrom), files.endOf(certificate.toString())];
    const isTrusted = files.isFrom(certificate, authorities);
    const isValid = isTrusted && +from <= nowMs && nowMs < +until;
    return { path, cluster, node, client, from, until, isTrusted, isValid };
  });
  if (given.flags.has("json")) {
    io.out(jsonLine(found.map(({ path, cluster, node, client, from, until, isValid }) => ({
      file: path,
      cluster: cluster ?? null,
      node: node ?? null,
      client: client ?? null,
      valid_from: from.toISOString(),
      valid_until: until.toISOString(),
      is_valid: isValid,
    }))));
    return EXIT_CODES.done;
  }
  const rows = found.map(({ path, cluster, node, client, until, isTrusted, isValid }) => [
    path,
    node === undefined ? client === undefined ? "authority" : `client ${client}` : `node ${node}`,
    cluster ?? null,
    {
      text: isTrusted
        ? `${isValid ? "until" : "not now: until"} ${dateOf(until)}`
        : "no: not from an authority in ca.pem",
      meaning: isValid ? "good" : "bad",
    } as const,
  ]);
  io.out(
    rows.length === 0
      ? `${withoutTokens(files.directory)} has no certificates\n`
      : table(["file", "of", "cluster", "valid"], rows, io),
  );
  return EXIT_CODES.done;
}

/** Where others find the node: clients over HTTP compare that with its certificate. */
function hostsOf(config: ClusterConfig, node: number, others: readonly string[]): string[] {
  const configured = config.nodes.find(({ id }) => id === node)?.host ?? "";
  const hosts = [...new Set([configured, ...others])].filter((host) => host !== "");
  const bad = hosts.find((host) => !isHost(host));
  if (bad !== undefined) {
    throw new UsageError(
      `host ${
        JSON.stringify(bad)
      } does not fit into a certificate; give names in ASCII or IP addresses, without ` +
        "ports, brackets or blanks: --host db.example,10.0.0.1,fd00::1",
    );
  }
  if (hosts.length > 0) return hosts;
  throw new UsageError(
    `${config.source} has no node ${node}; say where others find it: --host node${node}.example`,
  );
}

/** Anything else could not be encoded, or would make a certificate that no client accepts for this host. */
function isHost(host: string): boolean {
  if (host.includes(":")) return /^[\da-f:.]+$/i.test(host) && URL.canParse(`http://[${host}]`);
  return isAddress(host) ? URL.parse(`http://${host}`)?.hostname === host : HOST_NAME.test(host);
}

/** The hosts in the certificate that is there. A renewal without them would lock out clients over HTTP. */
function hostsIn(files: CertificateFiles, name: string): string[] {
  const names = files.certificateOf(name)?.subjectAltName ?? "";
  return [...names.matchAll(/(?:^|, )(?:DNS|IP Address):([^,]+)/g)].map(([, host = ""]) => host);
}

function tableOf({ directory, authorityPath }: CertificateFiles): string {
  const lines = {
    ca: authorityPath,
    cert: `${directory}/node-{node}.pem`,
    key: `${directory}/node-{node}.key`,
  };
  return ["[tls]", ...Object.entries(lines).map(([name, path]) => `${name} = ${JSON.stringify(path)}`)].join(
    "\n",
  ) +
    "\n";
}

function daysOf(given: Arguments, usual: number): number {
  const text = given.values.get("days");
  if (text === undefined) return usual;
  const days = Number(text);
  if (/^\d+$/.test(text) && days >= 1 && days <= MAX_DAYS) return days;
  throw new UsageError(`--days ${text} is no number of days; give 1 to ${MAX_DAYS}`);
}

function dateOf(date: Date): string {
  return date.toISOString().slice(0, 10);
}
