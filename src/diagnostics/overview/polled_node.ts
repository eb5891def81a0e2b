/**
 * One node that is asked again and again, over a connection that stays open meanwhile.
 *
 * @module
 */
import type { ClientResponseOf } from "../../../packraft/mod.ts";
import { ClientError, type ClientOptions, type ClientPlatform, RpcClient } from "../../client/mod.ts";
import type { NodeReport, Target } from "../explain/cluster_reports.ts";
import { findRejection, type Rejection, type Silence, silenceAt } from "../explain/unreachable_reason.ts";

/** All that a node says of itself. */
export interface NodeAnswer {
  readonly report: NodeReport;
  readonly host: ClientResponseOf<"StatusResponse">;
  readonly sight: ClientResponseOf<"SightResponse">;
}

/** How nodes are asked: as whom, and by which means. */
export type AskingOptions = Pick<ClientOptions, "token" | "insecure"> & {
  readonly platform: ClientPlatform;
};

/** A node that has said nothing for so long does not answer. */
const LIMIT_MS = 1_000;

export class AskedNode {
  readonly target: Target;
  readonly #client: RpcClient;
  readonly #platform: ClientPlatform;
  #question: Promise<void> | undefined;
  #answer: NodeAnswer | undefined;
  #answeredMs = -Infinity;
  #silence: Silence = "silent";
  #rejection: Rejection | undefined;

  constructor(target: Target, { platform, token, insecure }: AskingOptions) {
    this.target = target;
    this.#platform = platform;
    this.#client = new RpcClient({
      platform,
      token,
      insecure,
      servers: [target.address],
      timeoutMs: LIMIT_MS,
    });
  }

  /** What it said last; undefined if that is too long ago. */
  get answer(): NodeAnswer | undefined {
    return this.#platform.now() - this.#answeredMs <= LIMIT_MS ? this.#answer : undefined;
  }

  /** Why it says nothing, as far as that is known. */
  get silence(): Silence {
    return this.#rejection ?? this.#silence;
  }

  /** Asks, unless a question is under way. Resolves when it is answered, or will not be. */
  ask(): Promise<void> {
    return this.#question ??= this.#ask().finally(() => this.#question = undefined);
  }

  close(): void {
    this.#client.close();
  }

  async #ask(): Promise<void> {
    const client = this.#client;
    // Whether anybody is there is known long before the answers of a silent node are given up.
    if (this.answer === undefined) void this.#probe();
    try {
      const [report, host, sight] = await Promise.all([client.explain(), client.status(), client.sight()]);
      this.#answer = { report, host, sight };
      this.#answeredMs = this.#platform.now();
      this.#rejection = undefined;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      this.#rejection = findRejection(error);
    }
  }

  async #probe(): Promise<void> {
    this.#silence = await silenceAt(this.target.address, this.#platform);
  }
}
