/**
 * A terminal on which a test types, and what it shows.
 */
import { stripVTControlCharacters } from "node:util";
import type { Terminal } from "../../src/cli/terminal/terminal.ts";

export class TypedTerminal implements Terminal {
  readonly typed: ReadableStream<Uint8Array>;
  columns: number;
  /** All that was written to it, control characters and all. */
  shown = "";
  isRaw = false;
  #keys!: ReadableStreamDefaultController<Uint8Array>;
  #seen = 0;
  #resized = () => {};
  #wakers: (() => void)[] = [];

  constructor(columns = 80) {
    this.columns = columns;
    this.typed = new ReadableStream({ start: (controller) => void (this.#keys = controller) });
  }

  type(text: string): void {
    this.#keys.enqueue(new TextEncoder().encode(text));
  }

  hangUp(): void {
    this.#keys.close();
  }

  write(text: string): void {
    this.shown += text;
    for (const wake of this.#wakers.splice(0)) wake();
  }

  resize(columns: number): void {
    this.columns = columns;
    this.#resized();
  }

  onResize(run: () => void): () => void {
    this.#resized = run;
    return () => this.#resized = () => {};
  }

  setRaw(isRaw: boolean): void {
    this.isRaw = isRaw;
  }

  /** Waits until this is shown, after all that was waited for before. */
  async until(text: string): Promise<void> {
    for (;;) {
      const at = this.shown.indexOf(text, this.#seen);
      if (at >= 0) {
        this.#seen = at + text.length;
        return;
      }
      await new Promise<void>((resolve) => this.#wakers.push(resolve));
    }
  }

  /** Like `until`, but also waits for the end of that line, and returns the line as it appears on screen. */
  async untilLine(fragment: string): Promise<string> {
    await this.until(fragment);
    await this.until("\n");
    return stripVTControlCharacters(this.shown.slice(0, this.#seen).trimEnd().split(/[\r\n]/).at(-1) ?? "");
  }
}
