/**
 * Declarations of RPC methods, independent of the protocol.
 *
 * @module
 */
import type { DescMessage, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import type { CallOptions, HistoryClient } from "../../client/mod.ts";
import type { Principal } from "../gateway/principals.ts";
import type { ConnectionHandle } from "../message.ts";
import type { LocalMember } from "./local_member.ts";
import type { MessageStream } from "./stream.ts";

/** The context of an authenticated call. */
export interface Call {
  readonly principal: Principal;
  readonly history: HistoryClient;
  readonly options: CallOptions;
  /** Waits until this call may build a large response. */
  readonly beforeLargeRead: (() => Promise<void>) | undefined;
  readonly member: LocalMember;
  readonly connection: ConnectionHandle;
}

export interface Signature<Input = DescMessage, Output = DescMessage> {
  /** The gRPC service and method. */
  readonly name: string;
  /** The JSON gateway's paths, after `/v3/`. */
  readonly paths: readonly string[];
  readonly input: Input;
  readonly output: Output;
}

export interface UnaryMethod<
  Input extends DescMessage = DescMessage,
  Output extends DescMessage = DescMessage,
> extends Signature<Input, Output> {
  /** Whether it may run again if there is no memory for its response. */
  readonly readOnly?: boolean;
  handle(request: MessageShape<Input>, call: Call): Promise<MessageInitShape<Output>>;
}

export interface StreamMethod<
  Input extends DescMessage = DescMessage,
  Output extends DescMessage = DescMessage,
> extends Signature<Input, Output> {
  /** A rejection fails the stream. */
  serve(stream: MessageStream<Input, Output>, call: Call): Promise<void>;
}

export type Method = UnaryMethod | StreamMethod;

/** Checks a handler's types against its schemas. */
export function defineMethod<Input extends DescMessage, Output extends DescMessage>(
  method: UnaryMethod<Input, Output> | StreamMethod<Input, Output>,
): Method {
  return method as unknown as Method;
}
