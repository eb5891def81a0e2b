/**
 * The Lease service.
 *
 * @module
 */
import { ETCD_DATABASE, type KeyRange, prefixEnd } from "../../../packraft/mod.ts";
import type { Identity } from "../../auth/mod.ts";
import type { history } from "../../client/mod.ts";
import * as pb from "./etcd_pb.ts";
import type { LocalMember } from "./local_member.ts";
import { defineMethod } from "./method.ts";

export const LEASE_METHODS = [
  defineMethod({
    name: "Lease/LeaseGrant",
    paths: ["lease/grant"],
    input: pb.LeaseGrantRequestSchema,
    output: pb.LeaseResponseSchema,
    handle: async ({ ID, TTL }, { history, options, member }) =>
      toLeaseResponse(await history.grantLease(ID, Number(TTL), options), member),
  }),
  defineMethod({
    name: "Lease/LeaseRevoke",
    paths: ["lease/revoke", "kv/lease/revoke"],
    input: pb.LeaseIdSchema,
    output: pb.EmptyResponseSchema,
    async handle({ ID }, { history, options, member }) {
      return { header: member.createHeader((await history.revokeLease(ID, options)).revision) };
    },
  }),
  defineMethod({
    name: "Lease/LeaseKeepAlive",
    paths: ["lease/keepalive"],
    input: pb.LeaseIdSchema,
    output: pb.LeaseResponseSchema,
    async serve(stream, { history, options, member }) {
      // Renewals are logged, so they run concurrently to share an fsync.
      for await (const { ID } of stream.readRequests()) {
        stream.reply(async () => toLeaseResponse(await history.keepAlive(ID, options), member));
      }
      await stream.until(() => stream.queuedBytes === 0);
      stream.end();
    },
  }),
  defineMethod({
    name: "Lease/LeaseTimeToLive",
    paths: ["lease/timetolive", "kv/lease/timetolive"],
    input: pb.LeaseTimeToLiveRequestSchema,
    output: pb.LeaseTimeToLiveResponseSchema,
    readOnly: true,
    async handle({ ID, keys }, { history, options, member, principal, beforeLargeRead }) {
      if (keys) await beforeLargeRead?.();
      const lease = await history.timeToLive(ID, keys && findReadableRanges(principal.identity), options);
      return {
        ...toLeaseResponse(lease, member),
        grantedTTL: BigInt(lease.grantedTtlSeconds),
        keys: [...lease.keys],
      };
    },
  }),
  defineMethod({
    name: "Lease/LeaseLeases",
    paths: ["lease/leases", "kv/lease/leases"],
    input: pb.EmptyRequestSchema,
    output: pb.LeaseLeasesResponseSchema,
    readOnly: true,
    async handle(_, { history, options, member, beforeLargeRead }) {
      await beforeLargeRead?.();
      const { revision, ids } = await history.leases(options);
      return { header: member.createHeader(revision), leases: ids.map((ID) => ({ ID })) };
    },
  }),
];

function toLeaseResponse({ revision, id, ttlSeconds }: history.LeaseResponse, member: LocalMember) {
  return { header: member.createHeader(revision), ID: id, TTL: BigInt(ttlSeconds) };
}

/** True stands for all keys. */
function findReadableRanges({ scopes }: Identity): true | KeyRange[] {
  if (scopes === "everywhere") return true;
  return scopes.filter(({ database }) => database === ETCD_DATABASE)
    .map(({ prefix }) => ({ from: prefix, before: prefixEnd(prefix) }));
}
