/**
 * Requests from the node's own process. They need no frames, and share the client port's authorization, audit log
 * and request pool.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, ErrorResponse } from "../../../packraft/mod.ts";
import { type Identity, IN_PROCESS } from "../../auth/mod.ts";
import type { MessageLogger } from "../../observability/console/mod.ts";
import type { RaftView } from "../../raft/mod.ts";
import type { Replica, WatchStream } from "../../replica/mod.ts";
import type { ReplicatedState } from "../../state_machine/mod.ts";
import type { EventLoop } from "../../runtime/mod.ts";
import { toPrincipal } from "../../api/packraft/client_connection.ts";
import {
  type ClientListener,
  type ClientListenerOptions,
  type ClientRequester,
  estimateRequestBytes,
} from "../../api/packraft/client_listener.ts";
import { createRejection } from "../../api/packraft/client_rejections.ts";

/** A node as `src/service` sees it. Callbacks run inside the replica, so they may only schedule work. */
export interface LocalNode {
  readonly store: Pick<ReplicatedState, "machine" | "slicer" | "lastApplied" | "versionAt">;
  /** As of the last flush. */
  readonly view: Pick<RaftView, "role" | "leader" | "isOutOfSync" | "isCutOff" | "isStateComplete">;
  /** See `Replica.cannotServe`. */
  readonly cannotServe: boolean;
  /** If so, `store` must not be read: it may have diverged, or failed in the middle of a command. */
  readonly isStopped: boolean;
  /** For metrics. */
  watchCount: number;
  onFlush: () => void;
  /** Checks and counts a request that the caller will serve from `store`. Returns the rejection, if any. */
  authorize(identity: Identity, request: ClientRequest): ErrorResponse | undefined;
  /** Logs such a request if it requires the admin role. Separate, because it needs the request's bytes. */
  audit(identity: Identity, request: ClientRequest): void;
  /** Authorizes a request and passes it to the replica. A subscription gets its result before this returns. */
  request(identity: Identity, request: ClientRequest, respond: LocalRequester["respond"]): void;
  /** See `Replica.countObservers`. */
  countObservers(delta: 1 | -1): void;
}

interface LocalRequester extends Pick<ClientRequester, "luid" | "principal" | "timed"> {
  readonly identity: Identity;
  readonly respond: (result: ClientResponse | WatchStream) => void;
}

export type Requester = ClientRequester | LocalRequester;

interface LocalRequestsOptions extends Pick<ClientListenerOptions, "access" | "audit"> {
  readonly replica: Replica<Requester>;
  readonly listener: ClientListener;
  readonly loop: EventLoop;
  readonly logger: MessageLogger;
}

const IN_LOG = { luid: "local-request" };

export class LocalRequests implements LocalNode {
  readonly store: ReplicatedState;
  watchCount = 0;
  onFlush = () => {};
  readonly #options: LocalRequestsOptions;
  #view: RaftView | undefined;

  constructor(options: LocalRequestsOptions) {
    this.store = options.replica.store;
    this.#options = options;
  }

  get isStopped(): boolean {
    return this.#options.loop.isStopped;
  }

  get cannotServe(): boolean {
    return this.#options.replica.cannotServe;
  }

  get view(): RaftView {
    return this.#view ??= this.#options.replica.view();
  }

  endIteration(): void {
    this.#view = undefined;
    this.onFlush();
  }

  authorize(identity: Identity, request: ClientRequest): ErrorResponse | undefined {
    const { access, audit, listener, logger } = this.#options;
    if (identity === IN_PROCESS) return undefined; // a read barrier, whose reads have been counted
    const denied = access.authorize(identity, request, this.store.nativeRequests !== undefined);
    if (denied === undefined) return void logger.logRequest(IN_LOG, request);
    const rejection = createRejection(denied.code, denied.message);
    listener.rejections.add(rejection.code);
    audit?.onRejected({ identity, principal: undefined }, request, rejection);
    return rejection;
  }

  audit(identity: Identity, request: ClientRequest): void {
    this.#options.audit?.onAccepted({ identity, principal: undefined }, request);
  }

  request(identity: Identity, request: ClientRequest, respond: LocalRequester["respond"]): void {
    const { audit, listener, loop, replica } = this.#options;
    const bytes = estimateRequestBytes(request);
    const memory = listener.requestMemory.share(identity);
    const rejection = this.authorize(identity, request) ?? listener.checkOverdraft(memory, bytes);
    if (rejection !== undefined) return respond(rejection);
    const requester: LocalRequester = {
      luid: IN_LOG.luid,
      identity,
      principal: toPrincipal(identity),
      timed: undefined,
      respond(result) {
        memory.adjust(-bytes);
        if ("type" in result) auditResponse?.(result);
        respond(result);
      },
    };
    const auditResponse = audit?.onAccepted(requester, request);
    memory.adjust(bytes);
    loop.handle(request.type, () => replica.request(requester, request));
  }

  countObservers(delta: 1 | -1): void {
    this.#options.replica.countObservers(delta);
  }
}
