/**
 * Declarations of RPC methods, independent of the protocol.
 *
 * @module
 */
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import type { Elections, EtcdOptions, EtcdService, EventCache } from "../../service/mod.ts";
import type { HttpCaller } from "../http/gateway/callers.ts";
import type { LocalMember } from "./local_member.ts";
import type { Deferred, Encoded, Protocol } from "./protocol.ts";
import type { MessageStream } from "./stream.ts";
import type { HttpPresence } from "../../net/http/mod.ts";

/** What a caller's calls over one protocol share. */
export interface Call {
  readonly caller: HttpCaller;
  readonly protocol: Protocol;
  readonly etcd: EtcdService<Encoded | Deferred>;
  readonly elections: Elections;
  /** Shared by the watches of this protocol. */
  readonly events: EventCache<Encoded>;
  readonly member: LocalMember;
}

export type Response<Output extends DescMessage> = {
  readonly [Name in keyof MessageShape<Output>]?: unknown;
};

export interface Signature<Input = DescMessage, Output = DescMessage> {
  /** The gRPC service and method, with the package unless that is etcdserverpb. */
  readonly name: string;
  /** The JSON gateway's paths, after `/v3/`. */
  readonly paths: readonly string[];
  /** Opens it to the `monitor` role. By default it needs `read`, and the service checks the rest. */
  readonly role?: "monitor";
  readonly input: Input;
  readonly output: Output;
}

export interface UnaryMethod<
  Input extends DescMessage = DescMessage,
  Output extends DescMessage = DescMessage,
> extends Signature<Input, Output> {
  /** Whether it counts as a read, and has no effect if it fails. */
  readonly readOnly?: boolean;
  /** The memory that a request needs, if its encoded size says little about that. */
  estimateBytes?(request: MessageShape<Input>): number;
  handle(
    request: MessageShape<Input>,
    call: Call,
    options: Required<EtcdOptions<Encoded | Deferred>> & { readonly presence: HttpPresence },
  ): Response<Output> | Promise<Response<Output>>;
}

export interface StreamMethod<
  Input extends DescMessage = DescMessage,
  Output extends DescMessage = DescMessage,
> extends Signature<Input, Output> {
  /** Set if it has one response, and is a stream only because it waits. */
  readonly isUnary?: boolean;
  /** Set if it waits for changes to the local state, and so must leave a node that cannot serve. */
  readonly isWatch?: boolean;
  /** A rejection fails the stream. */
  serve(stream: MessageStream<Input>, call: Call): Promise<void>;
}

export type Method = UnaryMethod | StreamMethod;

export function toGrpcPath(name: string): string {
  return name.includes(".") ? `/${name}` : `/etcdserverpb.${name}`;
}

/** Checks a handler's types against its schemas. */
export function defineMethod<Input extends DescMessage, Output extends DescMessage>(
  method: UnaryMethod<Input, Output> | StreamMethod<Input, Output>,
): Method {
  return method as unknown as Method;
}
