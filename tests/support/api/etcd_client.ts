/**
 * A client for etcd's API, over gRPC or the JSON gateway. Messages are in JSON form either way.
 *
 * @module
 */
import { fromBinary, fromJson, type JsonObject, toJson } from "@bufbuild/protobuf";
import { concat } from "@std/bytes";
import { connect, type SecureClientSessionOptions } from "node:http2";
import * as pb from "../../../src/api/etcd/etcd_pb.ts";
import { ETCD_METHODS } from "../../../src/api/etcd/gateway.ts";
import { GRPC } from "../../../src/api/etcd/grpc.ts";
import { toGrpcPath } from "../../../src/api/etcd/method.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../waiting.ts";

/** A response, or an error's `code` and `message`. */
// deno-lint-ignore no-explicit-any
export type Json = any;

const HEALTH_METHODS = ["Check", "Watch"].map((name) => ({
  name: `grpc.health.v1.Health/${name}`,
  paths: [name],
  input: pb.HealthCheckRequestSchema,
  output: pb.HealthCheckResponseSchema,
}));
const METHODS = [...ETCD_METHODS, ...HEALTH_METHODS];
export const ALL_KEYS = { key: btoa("\0"), range_end: btoa("\0") };

export class EtcdClient implements Disposable {
  #session: ReturnType<typeof connect> | undefined;

  /** @param tls for gRPC only */
  constructor(readonly url: string, readonly tls: SecureClientSessionOptions = {}) {}

  async json(path: string, request: object = {}, headers = {}): Promise<Json> {
    const response = await fetch(`${this.url}/v3/${path}`, {
      method: "POST",
      body: JSON.stringify(request),
      headers,
    });
    const body = await response.json();
    if (/keepalive|watch|observe|snapshot/.test(path)) {
      return body.result ??
        { code: body.error.grpc_code ?? body.code, message: body.error.message ?? body.message };
    }
    return response.ok ? body : { code: body.code, message: body.message };
  }

  async grpc(path: string, request: object = {}, headers = {}): Promise<Json> {
    const stream = this.open(path, headers);
    stream.send(request);
    stream.end();
    return (await Array.fromAsync(stream.responses))[0];
  }

  /** Waits until a lock or election has this many contenders. */
  async waitForQueue(name: string, length: number): Promise<void> {
    const range = { key: btoa(`${name}/`), range_end: btoa(`${name}0`) };
    await eventually(
      `${length} contenders`,
      WAIT_TIMEOUT_MS,
      async () => (await this.json("kv/range", range)).count === `${length}`,
    );
  }

  /** Opens a gRPC stream. */
  open(path: string, headers = {}) {
    const { name, input, output } = METHODS.find(({ paths }) => paths.includes(path))!;
    this.#session ??= connect(this.url, this.tls).on("error", () => {});
    const stream = this.#session.request(
      { ":method": "POST", ":path": toGrpcPath(name), te: "trailers", ...GRPC.headers, ...headers },
    ).on("error", () => {});
    const fields: Record<string, string> = {};
    for (const event of ["response", "trailers"]) {
      stream.on(event, (more: object) => Object.assign(fields, more));
    }
    const responses = (async function* (): AsyncGenerator<Json> {
      let unread: Uint8Array = new Uint8Array();
      for await (const chunk of stream) {
        unread = concat([unread, chunk]);
        for (let end; (end = GRPC.findEnd(unread)) !== undefined; unread = unread.subarray(end)) {
          yield toJson(output, fromBinary(output, unread.subarray(5, end)), { useProtoFieldName: true });
        }
      }
      const code = Number(fields["grpc-status"]);
      if (code !== 0) yield { code, message: decodeURIComponent(fields["grpc-message"] ?? "") };
    })();
    const send = (request: object) =>
      stream.write(concat([...GRPC.encode(input, fromJson(input, request as JsonObject), true).parts]));
    const next = async (): Promise<Json> => (await responses.next()).value;
    const call = (request: object) => {
      send(request);
      return next();
    };
    return { responses, send, next, call, end: () => stream.end(), cancel: () => stream.destroy() };
  }

  [Symbol.dispose](): void {
    this.#session?.destroy();
  }
}
