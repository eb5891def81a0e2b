/**
 * gRPC's health service. It needs no credentials and, as in etcd, reports liveness: a node without a quorum
 * still serves watches and serializable reads.
 *
 * @module
 */
import { readBody } from "../http/limits/body_reader.ts";
import type { HttpRequest, HttpResponse } from "../../net/http/mod.ts";
import { GrpcError } from "./errors.ts";
import * as pb from "./etcd_pb.ts";
import { GRPC } from "./grpc.ts";
import { decodeRequest } from "./protocol.ts";

export const HEALTH_PATH = /^\/grpc\.health\.v1\.Health\/(Check|Watch)$/;
const MAX_REQUEST_BYTES = 256;

export async function serveHealth(request: HttpRequest): Promise<HttpResponse> {
  const { service } = decodeRequest(
    GRPC,
    pb.HealthCheckRequestSchema,
    await readBody(request, MAX_REQUEST_BYTES),
  );
  const isWatch = request.path.endsWith("Watch");
  if (service !== "" && !isWatch) throw new GrpcError("NotFound", "unknown service", "");
  const status = pb.HealthCheckResponse_Status[service === "" ? "SERVING" : "SERVICE_UNKNOWN"];
  const message = GRPC.encode(pb.HealthCheckResponseSchema, { status }, isWatch);
  async function* watch() {
    yield* message.parts;
    await new Promise<void>((resolve) => request.onClose(resolve));
  }
  return { status: 200, headers: GRPC.headers, body: isWatch ? watch() : message, trailers: GRPC.trailers };
}
