/**
 * Intercepts peer messages so that a scenario can drop, delay or rewrite them.
 *
 * @module
 */
import { encodePacket, isProposalMessage, type PeerMessage } from "../../packraft/mod.ts";
import type { WriteInterceptor } from "../platform/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { decodePackets } from "../workload/raw_client.ts";

/** A peer message that is about to enter the network. */
export interface InterceptedMessage {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: PeerMessage;
  /** Forwards the message or a replacement. */
  readonly send: (replacement?: PeerMessage) => void;
}

/**
 * Returns a network interceptor that decodes peer traffic and passes each Raft message to `intercept`. If
 * `intercept` returns true, it has taken over the message. All other messages are forwarded.
 */
export function interceptMessages(intercept: (intercepted: InterceptedMessage) => boolean): WriteInterceptor {
  return (from, to, bytes, send) => {
    if (from === 0 || to === 0) return send(bytes); // client traffic
    for (const packet of decodePackets(bytes)) {
      if (packet.family !== "peer") continue;
      const { message } = packet;
      const forward = (replacement = message) => send(encodePacket({ ...packet, message: replacement }));
      if (isProposalMessage(message) || !intercept({ from, to, message, send: forward })) forward();
    }
  };
}

export type MessageFilter = (message: PeerMessage, from: NodeId, to: NodeId) => boolean;

/** Returns a replacement, or undefined to leave the message unchanged. */
export type MessageRewrite = (message: PeerMessage, from: NodeId, to: NodeId) => PeerMessage | undefined;

/** Handle for a rule that drops or rewrites messages. */
export interface Drop {
  readonly count: number;
  stop(): void;
}

/** Handle for a rule that holds messages. */
export interface Hold {
  /** Number of messages currently held. */
  readonly count: number;
  /** Lets new messages pass, but keeps those already held. */
  close(): void;
  /** Sends each held message `copies` times and lets new messages pass. */
  release(copies?: number): void;
}

export class MessageInterceptor {
  /** Total number of intercepted messages. */
  count = 0;
  readonly #rules: ((intercepted: InterceptedMessage) => boolean)[] = [];
  readonly #held: InterceptedMessage[][] = [];

  /**
   * The interceptor to install on the network, which applies the rules to peer messages. It decodes traffic
   * only while there are rules.
   */
  readonly watch: WriteInterceptor = (from, to, bytes, send) => {
    if (this.#rules.length === 0) send(bytes);
    else this.#decode(from, to, bytes, send);
  };
  readonly #decode = interceptMessages((intercepted) => this.#intercept(intercepted));

  /** Applies the rules to a message, newest first, until one matches. Returns whether one did. */
  #intercept(intercepted: InterceptedMessage): boolean {
    for (let i = this.#rules.length - 1; i >= 0; i--) {
      if (this.#rules[i]?.(intercepted) !== true) continue;
      this.count++;
      return true;
    }
    return false;
  }

  drop(filter: MessageFilter): Drop {
    let count = 0;
    const stop = this.#addRule((intercepted) => {
      const matches = filter(intercepted.message, intercepted.from, intercepted.to);
      if (matches) count++;
      return matches;
    });
    return {
      get count() {
        return count;
      },
      stop,
    };
  }

  rewrite(change: MessageRewrite): Drop {
    let count = 0;
    const stop = this.#addRule((intercepted) => {
      const replacement = change(intercepted.message, intercepted.from, intercepted.to);
      if (replacement === undefined) return false;
      count++;
      intercepted.send(replacement);
      return true;
    });
    return {
      get count() {
        return count;
      },
      stop,
    };
  }

  hold(filter: MessageFilter): Hold {
    const held: InterceptedMessage[] = [];
    this.#held.push(held);
    const close = this.#addRule((intercepted) => {
      const matches = filter(intercepted.message, intercepted.from, intercepted.to);
      if (matches) held.push(intercepted);
      return matches;
    });
    return {
      get count() {
        return held.length;
      },
      close,
      release: (copies = 1) => {
        close();
        for (const intercepted of held.splice(0)) for (let i = 0; i < copies; i++) intercepted.send();
      },
    };
  }

  /** Removes all rules and sends the held messages. */
  clear(): void {
    this.#rules.length = 0;
    for (const held of this.#held) for (const intercepted of held.splice(0)) intercepted.send();
  }

  #addRule(rule: (intercepted: InterceptedMessage) => boolean): () => void {
    this.#rules.push(rule);
    return () => {
      const index = this.#rules.indexOf(rule);
      if (index >= 0) this.#rules.splice(index, 1);
    };
  }
}
