/**
 * Shows people at a prompt when another node becomes the leader.
 *
 * @module
 */
import type { Member, RpcClient } from "../../client/mod.ts";
import { endOfError } from "../errors.ts";
import { nodeList } from "../../diagnostics/explain/phrases.ts";

/** How often the cluster is asked for its leader. */
const LOOK_EVERY_MS = 1_000;
/** After this time the prompt says that there is no leader. It is longer than an election. */
const LOOK_LIMIT_MS = 3_000;

export interface LeaderWatchOptions {
  /** Returns the present client: after an interruption there is a new one. */
  readonly client: () => RpcClient;
  /** Called with the members. They are requested when another node leads. */
  readonly learn: (members: readonly Member[]) => void;
  readonly tell: (news: string) => void;
  /** Whether to show the leader at the start too, and not only when it changes. */
  readonly isGreeted: boolean;
}

export class LeaderWatch implements Disposable {
  readonly #options: LeaderWatchOptions;
  /** 0 if there is no leader; undefined before the first answer. */
  #leader: number | undefined;
  #isLooking = false;
  #isOver = false;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(options: LeaderWatchOptions) {
    this.#options = options;
    if (options.isGreeted) void this.#lookOn();
    else this.#lookLater();
  }

  /** Asks for the leader, and shows it if it has changed. Never rejects. */
  async look(): Promise<void> {
    // The requests below may be redirected too, and each redirect calls this again.
    if (this.#isLooking) return;
    this.#isLooking = true;
    await this.#look();
    this.#isLooking = false;
  }

  [Symbol.dispose](): void {
    this.#isOver = true;
    clearTimeout(this.#timer);
  }

  async #look(): Promise<void> {
    const client = this.#options.client();
    try {
      // This is no ping, because a node shows the pings of people. It only counts the requests that programs make by
      // themselves (src/observability/log/message_logger.ts).
      const heard = await client.status({ timeoutMs: LOOK_LIMIT_MS });
      if (heard.leader !== 0 && heard.leader === this.#leader) return;
      // A node may still believe in an old leader. Only the real one can answer this.
      const { leader, members } = await client.members({ timeoutMs: LOOK_LIMIT_MS });
      if (!this.#isOver) this.#found(leader, members);
    } catch (error) {
      if (this.#isOver || client !== this.#options.client()) return;
      if (this.#leader !== 0) this.#options.tell(endOfError(error).message);
      this.#leader = 0;
    }
  }

  async #lookOn(): Promise<void> {
    await this.look();
    if (!this.#isOver) this.#lookLater();
  }

  #lookLater(): void {
    this.#timer = setTimeout(() => void this.#lookOn(), LOOK_EVERY_MS);
  }

  #found(leader: number, members: readonly Member[]): void {
    const { learn, tell, isGreeted } = this.#options;
    learn(members);
    if (leader === this.#leader) return;
    const isFirst = this.#leader === undefined;
    this.#leader = leader;
    if (!isFirst) tell(`node ${leader} leads now`);
    else if (isGreeted) tell(`connected to ${nodeList(members.map(({ id }) => id))}; node ${leader} leads`);
  }
}
