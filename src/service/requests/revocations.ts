/**
 * Makes the removal of a token hold on every node, whatever its token file says.
 *
 * A node commits its file's tombstones to the log, and drops from its access policy whatever the log has
 * revoked. A linearizable read waits for the log, so it meets the revocation first. A write does not, so the
 * leader takes it only if it was authorized by a policy with every committed revocation.
 *
 * A revocation is permanent, so the end of an overlap is committed only once replicated time has reached it.
 * That time stands still in an idle cluster. A node whose own clock has passed the end therefore commits an
 * empty revocation, whose timestamp settles the matter.
 *
 * @module
 */
import {
  ByteWriter,
  CLIENT_ID_BYTES,
  type ErrorResponse,
  MAX_REVOKED_CREDENTIALS,
  STORE_COMMANDS,
} from "../../../packraft/mod.ts";
import type { AccessPolicy } from "../../auth/mod.ts";
import { OPCODE_MARKER } from "../../kv/mod.ts";
import type { RaftView } from "../../raft/mod.ts";
import type { Platform } from "../../runtime/mod.ts";
import type { ReplicatedState } from "../../state_machine/mod.ts";
import { createRejection } from "./request_memory.ts";
import type { WriteRouter } from "./write_router.ts";

/** The time between attempts to commit. They fail without a leader, and while a member runs 0.1.0. */
const RETRY_MS = 2_000;
/** The longest time between those empty revocations, which a node repeats while its clock is ahead. */
const MAX_PROBE_INTERVAL_MS = 60_000;
const NEVER_ABORTED = new AbortController().signal;
const CATCHING_UP: ErrorResponse = {
  ...createRejection("busy", "the write cannot be authorized until the node has caught up; try again"),
  retryAfterMs: 10,
};

interface RevocationsHost {
  readonly access: AccessPolicy;
  readonly store: Pick<ReplicatedState, "revokedCredentials" | "lastApplied" | "time">;
  readonly platform: Pick<Platform, "now" | "wallNow" | "randomBytes">;
  readonly writeRouter: Pick<WriteRouter, "add">;
  view(): Pick<RaftView, "role" | "currentTerm" | "log">;
}

export class Revocations {
  readonly #host: RevocationsHost;
  #attemptedMs = -Infinity;

  constructor(host: RevocationsHost) {
    this.#host = host;
    host.access.onChange(() => this.#attemptedMs = -Infinity);
    this.#updatePolicy();
  }

  /**
   * Updates the access policy from the store, and commits the tombstones. Call it at the end of each flush,
   * so that a revoked identity's connections close before that flush's responses are written to them.
   */
  sync(): void {
    const { access, platform, store, writeRouter } = this.#host;
    this.#updatePolicy();
    const [first] = access.uncommitted;
    const { timeMs } = store.time;
    if (first === undefined || first.fromMs > Math.max(timeMs, platform.wallNow())) return;
    const intervalMs = Math.min(Math.max(first.fromMs - timeMs, RETRY_MS), MAX_PROBE_INTERVAL_MS);
    if (platform.now() < this.#attemptedMs + intervalMs) return;
    this.#attemptedMs = platform.now();
    const deadlineMs = this.#attemptedMs + RETRY_MS;
    const credentials = access.uncommitted.slice(0, MAX_REVOKED_CREDENTIALS)
      .filter(({ fromMs }) => fromMs <= timeMs).map(({ credentialId }) => credentialId);
    const write = {
      type: "SubmitRequest",
      clientId: platform.randomBytes(CLIENT_ID_BYTES) as Uint8Array,
      sequence: 1,
      acknowledgedUpTo: 0,
      command: encodeRevocation(credentials),
    } as const;
    writeRouter.add(undefined, write, { deadlineMs, signal: NEVER_ABORTED }, () => {});
  }

  /**
   * Returns a retryable rejection if a write may have been authorized without a committed revocation: by a
   * follower that lags, or by a leader that has not yet applied the entries of its predecessors.
   *
   * @param revokedCount how many revocations the node that authorized the write knew of
   */
  checkWrite(revokedCount = Infinity): ErrorResponse | undefined {
    const { access, store } = this.#host;
    if (access.isOpen || access.revoked === undefined) return undefined;
    const { role, log, currentTerm } = this.#host.view();
    const isInheriting = role === "leader" && log.termAt(store.lastApplied) !== currentTerm;
    return isInheriting || revokedCount < access.revoked.size ? CATCHING_UP : undefined;
  }

  #updatePolicy(): void {
    const { access, store: { revokedCredentials } } = this.#host;
    if (revokedCredentials !== undefined && revokedCredentials !== access.revoked) {
      access.setRevoked(revokedCredentials);
    }
  }
}

function encodeRevocation(credentials: readonly string[]): Uint8Array {
  const { number, schema } = STORE_COMMANDS.revokeCredentials;
  const writer = new ByteWriter();
  writer.u8(OPCODE_MARKER);
  writer.u8(number);
  schema.write(writer, { credentials });
  return writer.finish();
}
