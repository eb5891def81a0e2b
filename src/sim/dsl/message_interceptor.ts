/**
 * Takes messages out of the network while a scenario wants it: to lose exactly these, to deliver them later, or to
 * deliver others in their place.
 *
 * @module
 */
import { encodePacket, type PeerMessage } from "../../../packraft/mod.ts";
import type { WriteWatch } from "../../platform/virtual/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { packetsIn } from "../workload/raw_client.ts";

/** A message between nodes that is about to enter the network. */
export interface Letter {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: PeerMessage;
  /** Puts it on its way after all, or another in its place. */
  readonly send: (instead?: PeerMessage) => void;
}

/** Opens what nodes write to each other. `take` is shown each message, and says whether it takes it out of the network. */
export function letterWatch(take: (letter: Letter) => boolean): WriteWatch {
  return (from, to, bytes, send) => {
    if (from === 0 || to === 0) return send(bytes); // of a client
    for (const packet of packetsIn(bytes)) {
      if (packet.family !== "peer") continue;
      const { message } = packet;
      const sendOn = (instead = message) => send(encodePacket({ ...packet, message: instead }));
      if (!take({ from, to, message, send: sendOn })) sendOn();
    }
  };
}

/** Which messages are meant. */
export type MessageFilter = (message: PeerMessage, from: NodeId, to: NodeId) => boolean;

/** What arrives instead of a message; undefined for the message itself. */
export type MessageChange = (message: PeerMessage, from: NodeId, to: NodeId) => PeerMessage | undefined;

/** Messages that are lost from now on, until `end`. */
export interface Drop {
  readonly count: number;
  end(): void;
}

/** Messages that are kept from now on. */
export interface Hold {
  /** How many are kept at present. */
  readonly count: number;
  /** Keeps what it has and lets new ones pass. */
  close(): void;
  /** Puts what it has on its way, `copies` times, and lets new ones pass. */
  release(copies?: number): void;
}

export class LetterBox {
  /** How many messages were taken out. */
  count = 0;
  readonly #rules: ((letter: Letter) => boolean)[] = [];
  readonly #kept: Letter[][] = [];

  /** Looks into what nodes write to each other, while there are rules. */
  readonly watch: WriteWatch = (from, to, bytes, send) => {
    if (this.#rules.length === 0) send(bytes);
    else this.#open(from, to, bytes, send);
  };
  readonly #open = letterWatch((letter) => this.#take(letter));

  /** Whether a rule took the letter; the newest is asked first. */
  #take(letter: Letter): boolean {
    for (let i = this.#rules.length - 1; i >= 0; i--) {
      if (this.#rules[i]?.(letter) !== true) continue;
      this.count++;
      return true;
    }
    return false;
  }

  drop(filter: MessageFilter): Drop {
    let count = 0;
    const end = this.#addRule((letter) => {
      const isMeant = filter(letter.message, letter.from, letter.to);
      if (isMeant) count++;
      return isMeant;
    });
    return {
      get count() {
        return count;
      },
      end,
    };
  }

  /** Changes messages on their way, until `end`. */
  distort(change: MessageChange): Drop {
    let count = 0;
    const end = this.#addRule((letter) => {
      const instead = change(letter.message, letter.from, letter.to);
      if (instead === undefined) return false;
      count++;
      letter.send(instead);
      return true;
    });
    return {
      get count() {
        return count;
      },
      end,
    };
  }

  hold(filter: MessageFilter): Hold {
    const kept: Letter[] = [];
    this.#kept.push(kept);
    const close = this.#addRule((letter) => {
      const isMeant = filter(letter.message, letter.from, letter.to);
      if (isMeant) kept.push(letter);
      return isMeant;
    });
    return {
      get count() {
        return kept.length;
      },
      close,
      release: (copies = 1) => {
        close();
        for (const letter of kept.splice(0)) for (let i = 0; i < copies; i++) letter.send();
      },
    };
  }

  /** Ends all rules; what is kept goes on its way. */
  clear(): void {
    this.#rules.length = 0;
    for (const kept of this.#kept) for (const letter of kept.splice(0)) letter.send();
  }

  #addRule(rule: (letter: Letter) => boolean): () => void {
    this.#rules.push(rule);
    return () => {
      const place = this.#rules.indexOf(rule);
      if (place >= 0) this.#rules.splice(place, 1);
    };
  }
}
