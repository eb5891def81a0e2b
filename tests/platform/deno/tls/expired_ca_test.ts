/** Deno's TLS does not look at the dates of an authority. */
import { assert, assertRejects } from "@std/assert";
import { issue, makeAuthority } from "../../../../src/cli/commands/security/certificate_authority.ts";
import { tlsPlatform } from "../../../../src/client/mod.ts";
import type { ByteStream } from "../../../../src/node/platform.ts";
import { TlsIdentity } from "../../../../src/platform/deno/tls/tls.ts";
import { TlsPort } from "../../../../src/platform/deno/tls/tls_port.ts";
import { HOST, testOnLoopback, told, until } from "../../../node/loopback.ts";
import { CLUSTER, credentials } from "../certificates.ts";
import { redact } from "../../../node/redact.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/expired_ca.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const DAY_MS = 86_400_000;

/** Node 2 connects to node 1. Their certificates last for a year, and their authority for `daysLeft`. */
async function meet(daysLeft: number) {
  const authority = await makeAuthority({ nowMs: Date.now() - 10 * DAY_MS, days: 10 + daysLeft });
  const identityOf = async (node: number) => {
    const pair = await issue(authority, { cluster: CLUSTER, node }, [HOST], { nowMs: Date.now(), days: 365 });
    return new TlsIdentity(credentials(pair, authority.cert));
  };
  const [own, other] = [await identityOf(1), await identityOf(2)];
  const listener = Deno.listen({ hostname: HOST, port: 0 });
  const server = { host: HOST, port: listener.addr.port };
  const port = new TlsPort([listener], own);
  const accepted: ByteStream[] = [];
  port.begin((stream) => accepted.push(stream), () => {});
  const opened = await other.connect(HOST, server.port, new AbortController().signal, { ...port.traffic });
  await until(() => accepted.length > 0, "the connection");
  return {
    own,
    server,
    streams: [opened, ...accepted],
    async [Symbol.asyncDispose]() {
      for (const stream of [opened, ...accepted]) stream.close();
      await told((done) => port.close(done));
    },
  };
}

testOnLoopback("nodes refuse a certificate whose authority has ended", async () => {
  await using meeting = await meet(-1);
  for (const { proof } of meeting.streams) golden("peer", redact(proof?.problem ?? ""));
});

testOnLoopback("a client refuses a certificate whose authority has ended", async () => {
  await using meeting = await meet(-1);
  const tls = { ca: meeting.own.credentials.ca };
  const connect = () => tlsPlatform(tls).connect(meeting.server, new AbortController().signal);
  golden("client", redact((await assertRejects(connect, Error)).message));
});

testOnLoopback("an open connection ends with the authority", async () => {
  await using meeting = await meet(1);
  const [, accepted] = meeting.streams;
  assert(accepted?.proof?.name !== undefined);
  let hasEnded = false;
  accepted.begin({ came() {}, taken() {}, ended: () => hasEnded = true });
  meeting.own.proven.closeEnded(Date.now() + 2 * DAY_MS);
  await until(() => hasEnded, "the end of the connection", 10_000);
});
