/**
 * The Lock and Election services. `Elections` implements the semantics. Calls that wait are served as
 * streams, so they count as watches and have no timeout of their own.
 *
 * @module
 */
import { create, type DescMessage, type MessageShape } from "@bufbuild/protobuf";
import { isRejection } from "../../calls/mod.ts";
import { etcdError, GrpcError, toGrpcError } from "./errors.ts";
import * as pb from "./etcd_pb.ts";
import { toKeyValue } from "./kv.ts";
import { type Call, defineMethod, type Method, type Response, type StreamMethod } from "./method.ts";
import type { Outgoing } from "./stream.ts";

/**
 * The estimated memory of one waiting Lock, Campaign or Observe call: its watch cursor, abort signal and
 * suspended function calls, excluding the stream.
 */
const WAITER_BYTES = 8 * 1024;

export const ELECTION_METHODS = [
  defineWaitingMethod({
    name: "v3lockpb.Lock/Lock",
    paths: ["lock/lock"],
    input: pb.CampaignRequestSchema,
    output: pb.LockResponseSchema,
    isUnary: true,
  }, async ({ name, lease }, { elections, member }, signal, send) => {
    const { revision, leader } = await elections.campaign({ name, lease }, signal);
    await send({ header: member.createHeader(revision), key: leader.key });
  }),
  defineMethod({
    name: "v3lockpb.Lock/Unlock",
    paths: ["lock/unlock"],
    input: pb.UnlockRequestSchema,
    output: pb.EmptyResponseSchema,
    async handle({ key }, { etcd, member }, options) {
      const { revision } = await etcd.deleteRange({ key }, options).catch(dropStatus);
      return { header: member.createHeader(revision) };
    },
  }),
  defineWaitingMethod({
    name: "v3electionpb.Election/Campaign",
    paths: ["election/campaign"],
    input: pb.CampaignRequestSchema,
    output: pb.CampaignResponseSchema,
    isUnary: true,
  }, async (request, { elections, member }, signal, send) => {
    const { revision, leader } = await elections.campaign(request, signal);
    await send({ header: member.createHeader(revision), leader: { ...leader, name: request.name } });
  }),
  defineMethod({
    name: "v3electionpb.Election/Proclaim",
    paths: ["election/proclaim"],
    input: pb.ProclaimRequestSchema,
    output: pb.EmptyResponseSchema,
    async handle({ leader, value }, { elections, member }, options) {
      if (leader === undefined) throw etcdError("leaderMissing");
      return {
        header: member.createHeader(await elections.proclaim(leader, value, options).catch(dropStatus)),
      };
    },
  }),
  defineMethod({
    name: "v3electionpb.Election/Resign",
    paths: ["election/resign"],
    input: pb.ProclaimRequestSchema,
    output: pb.EmptyResponseSchema,
    async handle({ leader }, { elections, member }, options) {
      if (leader === undefined) throw etcdError("leaderMissing");
      return { header: member.createHeader(await elections.resign(leader, options).catch(dropStatus)) };
    },
  }),
  defineMethod({
    name: "v3electionpb.Election/Leader",
    paths: ["election/leader"],
    input: pb.LeaderRequestSchema,
    output: pb.LeaderResponseSchema,
    readOnly: true,
    async handle({ name }, { elections, member }, { timeoutMs }) {
      const { revision, kv } = await elections.leader(name, timeoutMs);
      return { header: member.createHeader(revision), kv: toKeyValue(kv) };
    },
  }),
  defineWaitingMethod(
    {
      name: "v3electionpb.Election/Observe",
      paths: ["election/observe"],
      input: pb.LeaderRequestSchema,
      output: pb.LeaderResponseSchema,
    },
    ({ name }, { elections, member }, signal, send) =>
      elections.observe(
        name,
        signal,
        (revision, kv) =>
          send(
            { header: member.createHeader(revision), kv: toKeyValue(kv) },
            kv.key.length + kv.value.length,
          ),
      ),
  ),
];

/**
 * Defines a method that takes one request and may then wait indefinitely, and so is served as a stream. The
 * `send` function that `handle` receives waits until the connection has taken the response. It resolves to
 * false, and sends nothing, if `chargedBytes` do not fit in the response pool.
 */
function defineWaitingMethod<Input extends DescMessage, Output extends DescMessage>(
  signature: Omit<StreamMethod<Input, Output>, "serve">,
  handle: (
    request: MessageShape<Input>,
    call: Call,
    signal: AbortSignal,
    send: (response: Response<Output>, chargedBytes?: number) => Promise<boolean>,
  ) => Promise<void>,
): Method {
  return defineMethod<Input, Output>({
    ...signature,
    isWatch: true,
    async serve(stream, call) {
      const ended = new AbortController();
      const unsent: Outgoing[] = [];
      stream.onEnd = () => ended.abort();
      stream.take = () => unsent.shift();
      stream.request.onHangUp(() => stream.end(etcdError("deadlineExceeded")));
      let message: MessageShape<Input> | undefined;
      for await (const each of stream.readRequests()) message ??= each;
      if (stream.isEnded) return;
      const { name, value } = (message ?? {}) as Partial<pb.CampaignRequest>;
      // Charge the name's length several times over, because the waiter's key, the bounds of its key range
      // and its watch cursor all hold copies of the name.
      if (!stream.tryCharge(0, WAITER_BYTES + 8 * (name?.length ?? 0) + (value?.length ?? 0))) {
        throw etcdError("overloaded");
      }
      const send = async (response: Response<Output>, chargedBytes = 0) => {
        if (!stream.tryCharge(chargedBytes)) return false;
        unsent.push({ responses: [response], chargedBytes });
        stream.wake();
        await stream.until(() => unsent.length === 0);
        return true;
      };
      await handle(message ?? create(signature.input), call, ended.signal, send).catch(dropStatus);
      stream.end();
    },
  });
}

/**
 * Rethrows an error, and changes its gRPC status to Unknown if it reports a missing lease or an empty key. In
 * etcd, the Lock and Election services are clients of the KV service, and pass on only the text of its
 * errors.
 */
function dropStatus(error: unknown): never {
  throw isRejection(error, "noSuchLease", "emptyKey")
    ? new GrpcError("Unknown", toGrpcError(error).message, "")
    : error;
}
