/** The machine from which the tests of the conformance suite derive their broken ones. */
import type { CommandPlace, StateMachine, Subscription } from "../../../src/state_machine/mod.ts";

export const encoder = new TextEncoder();
export const decoder = new TextDecoder();

/** A text has to fit into an answer. */
export const MAX_TEXT_BYTES = 100;

/** A machine as it should be: a list of the texts that it was given, each once, with a page and an answer for each. */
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

  apply(command: Uint8Array, _place?: CommandPlace): Uint8Array {
    const text = command.length > MAX_TEXT_BYTES ? "" : decoder.decode(command);
    if (text !== "" && !this.texts.includes(text)) {
      this.texts = [...this.texts, text];
      for (const tell of this.subscribers) tell(text);
    }
    return encoder.encode(`${this.texts.length}`);
  }

  *query(question: Uint8Array): Generator<Uint8Array> {
    const beginning = decoder.decode(question);
    const found = this.texts.filter((text) => text.startsWith(beginning));
    for (const text of found) yield encoder.encode(text);
  }

  *capture(): Generator<Uint8Array> {
    const { texts } = this;
    for (const text of texts) yield encoder.encode(text);
  }

  restore(pages: Iterable<Uint8Array>): void {
    this.texts = [];
    for (const page of pages) this.texts.push(decoder.decode(page));
  }

  subscribe(question: Uint8Array, changed: () => void): Subscription {
    const beginning = decoder.decode(question);
    const news: string[] = [];
    const tell = (text: string) => {
      if (text.startsWith(beginning) && news.push(text) === 1) changed();
    };
    this.subscribers.add(tell);
    return {
      next: () => {
        const text = news.shift();
        return text === undefined ? undefined : encoder.encode(text);
      },
      end: () => void this.subscribers.delete(tell),
    };
  }
}
