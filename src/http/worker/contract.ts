/**
 * What the thread of a node and the thread of its HTTP port can ask of each other.
 *
 * @module
 */
import type { Grant } from "../../auth/mod.ts";
import type { DoorPlan, NodeBehindDoor } from "../server.ts";
import type { PipeEvent } from "./pipes.ts";

/** A certificate, its key, and the trusted authorities, in PEM. */
export interface Pem {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

export type NodeFunctions = Pick<NodeBehindDoor, "figures" | "recent" | "ping" | "tell"> & {
  /** Connects a pipe to the client port. Resolves to whether the node takes it. */
  connect(pipe: number): Promise<boolean>;
  pipe(pipe: number, event: PipeEvent): void;
};

export type DoorFunctions = {
  open(
    plan: DoorPlan,
    grants: readonly Grant[] | undefined,
    pem: Pem | undefined,
  ): Promise<void>;
  replaceGrants(grants: readonly Grant[]): void;
  renew(pem: Pem): void;
  pipe(pipe: number, event: PipeEvent): void;
  close(): Promise<void>;
};
