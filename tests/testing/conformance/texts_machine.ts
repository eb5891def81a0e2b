/** The correct state machine from which the conformance tests derive their broken ones. */
import type { CommandContext, StateMachine, Subscription } from "../../../src/state_machine/mod.ts";

export const encoder = new TextEncoder();
export const decoder = new TextDecoder();

/** Keeps each text within the query result limit. */
export const MAX_TEXT_BYTES = 100;

/** A list of unique texts, with one snapshot page and one query result per text. */
export class Texts implements StateMachine {
  readonly name: string = "texts";
  protected texts: string[] = [];
  protected readonly subscribers = new Set<(text: string) => void>();

  get sizeBytes(): number {
    return this.texts.join("").length;
  }

  get digest(): number {
    return this.texts.reduce((sum, text) => {
      let hash = 7;
      for (const unit of text) hash = Math.imul(hash ^ (unit.codePointAt(0) ?? 0), 0x01000193);
      return Math.imul(sum, 31) + hash | 0;
    }, 0);
  }

  apply(command: Uint8Array, _context?: CommandContext): Uint8Array {
    const text = command.length > MAX_TEXT_BYTES ? "" : decoder.decode(command);
    if (text !== "" && !this.texts.includes(text)) {
      this.texts = [...this.texts, text];
      for (const emit of this.subscribers) emit(text);
    }
    return encoder.encode(`${this.texts.length}`);
  }

  *query(query: Uint8Array): Generator<Uint8Array> {
    const prefix = decoder.decode(query);
    const found = this.texts.filter((text) => text.startsWith(prefix));
    for (const text of found) yield encoder.encode(text);
  }

  *snapshot(): Generator<Uint8Array> {
    const { texts } = this;
    for (const text of texts) yield encoder.encode(text);
  }

  restore(pages: Iterable<Uint8Array>): void {
    this.texts = [];
    for (const page of pages) this.texts.push(decoder.decode(page));
  }

  subscribe(query: Uint8Array, changed: () => void): Subscription {
    const prefix = decoder.decode(query);
    const events: string[] = [];
    const emit = (text: string) => {
      if (text.startsWith(prefix) && events.push(text) === 1) changed();
    };
    this.subscribers.add(emit);
    return {
      next: () => {
        const text = events.shift();
        return text === undefined ? undefined : encoder.encode(text);
      },
      close: () => void this.subscribers.delete(emit),
    };
  }
}
