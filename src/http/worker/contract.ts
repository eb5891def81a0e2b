/**
 * The RPC interface between the node's thread and the HTTP worker.
 *
 * @module
 */
import type { Grant } from "../../auth/mod.ts";
import type { HttpBackend, HttpServerOptions } from "../server.ts";
import type { PipeEvent } from "./pipes.ts";

/** A certificate, its private key and the trusted CAs, in PEM. */
export interface Pem {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

export type NodeFunctions = Pick<HttpBackend, "metrics" | "recent" | "ping" | "log"> & {
  /** Connects a pipe to the client port. Resolves to whether the node accepted it. */
  connect(pipe: number): Promise<boolean>;
  pipe(pipe: number, event: PipeEvent): void;
};

export type WorkerFunctions = {
  open(
    options: HttpServerOptions,
    grants: readonly Grant[] | undefined,
    pem: Pem | undefined,
  ): Promise<void>;
  replaceGrants(grants: readonly Grant[]): void;
  renew(pem: Pem): void;
  pipe(pipe: number, event: PipeEvent): void;
  close(): Promise<void>;
};
