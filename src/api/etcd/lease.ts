/**
 * The Lease service.
 *
 * @module
 */
import type { CallOptions, ReadOptions } from "../../calls/mod.ts";
import type { ResponsePermit } from "../../service/mod.ts";
import type { DescField } from "@bufbuild/protobuf";
import { ETCD_DATABASE, type KeyRange, prefixEnd } from "../../../packraft/mod.ts";
import type { Identity } from "../../auth/mod.ts";
import type { LeaseResponse } from "../../service/mod.ts";
import * as pb from "./etcd_pb.ts";
import type { LocalMember } from "./local_member.ts";
import { type Call, defineMethod } from "./method.ts";
import type { Init } from "./protocol.ts";

/** No further requests are read from a stream with this many pending renewals. */
const MAX_RENEWALS = 256;
const RENEWAL_BYTES = 1_024;
const ITEMS_PER_SLICE = 128;

export const LEASE_METHODS = [
  defineMethod({
    name: "Lease/LeaseGrant",
    paths: ["lease/grant"],
    input: pb.LeaseGrantRequestSchema,
    output: pb.LeaseResponseSchema,
    handle: async ({ ID, TTL }, { etcd, member }, options) =>
      toLeaseResponse(await etcd.grantLease(ID, Number(TTL), options), member),
  }),
  defineMethod({
    name: "Lease/LeaseRevoke",
    paths: ["lease/revoke", "kv/lease/revoke"],
    input: pb.LeaseIdSchema,
    output: pb.EmptyResponseSchema,
    async handle({ ID }, { etcd, member }, options) {
      return { header: member.createHeader((await etcd.revokeLease(ID, options)).revision) };
    },
  }),
  defineMethod({
    name: "Lease/LeaseKeepAlive",
    paths: ["lease/keepalive"],
    input: pb.LeaseIdSchema,
    output: pb.LeaseResponseSchema,
    async serve(stream, { etcd, member }) {
      // Each renewal is written to the Raft log, so renewals run concurrently to share an fsync. This queue
      // keeps their responses in request order.
      const pending: { readonly chargedBytes: number; response?: Init }[] = [];
      stream.take = () => {
        const response = pending[0]?.response;
        return response && { responses: [response], chargedBytes: pending.shift()!.chargedBytes };
      };
      for await (const { ID } of stream.readRequests()) {
        // If no memory is available, process renewals one at a time instead of rejecting them, which would
        // let leases expire.
        const isCharged = stream.tryCharge(RENEWAL_BYTES);
        const renewal: typeof pending[number] = { chargedBytes: isCharged ? RENEWAL_BYTES : 0 };
        pending.push(renewal);
        etcd.keepAlive(ID, { presence: stream.request }).then((lease) => {
          renewal.response = toLeaseResponse(lease, member);
          stream.wake();
        }, (error) => stream.end(error));
        await stream.until(() => pending.length < (isCharged ? MAX_RENEWALS : 1));
      }
      await stream.until(() => pending.length === 0);
      stream.end();
    },
  }),
  defineMethod({
    name: "Lease/LeaseTimeToLive",
    paths: ["lease/timetolive", "kv/lease/timetolive"],
    input: pb.LeaseTimeToLiveRequestSchema,
    output: pb.LeaseTimeToLiveResponseSchema,
    readOnly: true,
    async handle({ ID, keys }, call, options) {
      const { etcd, member, caller } = call;
      const read = keys ? await takeTurn(call, options) : options;
      const lease = await etcd.timeToLive(ID, keys && findReadableRanges(caller.identity), read);
      const encoded = await encodeInSlices(call, pb.LeaseTimeToLiveResponseSchema.field.keys, lease.keys);
      return { ...toLeaseResponse(lease, member), grantedTTL: lease.grantedTtlSeconds, keys: encoded };
    },
  }),
  defineMethod({
    name: "Lease/LeaseLeases",
    paths: ["lease/leases", "kv/lease/leases"],
    input: pb.EmptyRequestSchema,
    output: pb.LeaseLeasesResponseSchema,
    readOnly: true,
    async handle(_, call, options) {
      const { revision, ids } = await call.etcd.leases(await takeTurn(call, options));
      const leases = await encodeInSlices(
        call,
        pb.LeaseLeasesResponseSchema.field.leases,
        ids,
        (ID) => ({ ID }),
      );
      return { header: call.member.createHeader(revision), leases };
    },
  }),
];

/**
 * Waits for a leader, and then for this request's turn to build a large response. The order matters: holding
 * the turn while waiting for a leader would block the token's other large responses.
 *
 * @returns the options for the read. It needs no second confirmation, because the local state now has every
 * write that preceded the request.
 */
async function takeTurn(
  { etcd }: Call,
  options: CallOptions & { permit: ResponsePermit },
): Promise<ReadOptions> {
  await etcd.readRevision(options);
  await options.permit.acquire();
  return { ...options, stale: true };
}

async function encodeInSlices(
  { caller, protocol }: Call,
  field: DescField,
  items: readonly unknown[],
  convert = (item: unknown) => item,
) {
  const encoded = [];
  for (let at = 0; at < items.length; at += ITEMS_PER_SLICE) {
    const encode = () => protocol.encodeItems(field, items.slice(at, at + ITEMS_PER_SLICE).map(convert));
    encoded.push(await caller.store.reader.runSlice("bulk", encode));
  }
  return encoded;
}

function toLeaseResponse({ revision, id, ttlSeconds }: LeaseResponse, member: LocalMember) {
  return { header: member.createHeader(revision), ID: id, TTL: ttlSeconds };
}

/**
 * Returns the ranges of etcd keys that an identity may read, or true if the identity has no scope
 * restrictions.
 */
function findReadableRanges({ scopes }: Identity): true | KeyRange[] {
  if (scopes === "everywhere") return true;
  return scopes.filter(({ database }) => database === ETCD_DATABASE)
    .map(({ prefix }) => ({ from: prefix, before: prefixEnd(prefix) }));
}
