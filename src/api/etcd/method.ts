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

/** The context that method handlers receive. All calls of one caller over one protocol share it. */
export interface Call {
  readonly caller: HttpCaller;
  readonly protocol: Protocol;
  readonly etcd: EtcdService<Encoded | Deferred>;
  readonly elections: Elections;
  /** The cache of encoded watch events, shared by all watches that use this protocol. */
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
  /**
   * Set to allow the `monitor` role to call the method. By default the gateway requires `read`, and the
   * service checks any further permissions.
   */
  readonly role?: "monitor";
  readonly input: Input;
  readonly output: Output;
}

export interface UnaryMethod<
  Input extends DescMessage = DescMessage,
  Output extends DescMessage = DescMessage,
> extends Signature<Input, Output> {
  /** Whether the method counts as a read, so that a failed call is known to have had no effect. */
  readonly readOnly?: boolean;
  /**
   * Estimates the memory that a decoded request needs. Defined for methods whose requests can need far more
   * than their encoded size.
   */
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
  /**
   * Set if the method has a single response, and is served as a stream only because it may wait for a long
   * time.
   */
  readonly isUnary?: boolean;
  /**
   * Set if the method waits for changes to this node's state. Its streams are rejected or ended while the
   * node cannot serve, so that clients move to another node.
   */
  readonly isWatch?: boolean;
  /** Handles one call. If the returned promise rejects, the stream ends with an error. */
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
