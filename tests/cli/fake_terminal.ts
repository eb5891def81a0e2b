/** A fake terminal that accepts scripted input and records output. */
import { stripVTControlCharacters } from "node:util";
import type { Terminal } from "../../src/cli/terminal/terminal.ts";

const TIMEOUT_MS = 30_000;

export class FakeTerminal implements Terminal {
  readonly input: ReadableStream<Uint8Array>;
  columns: number;
  /** Everything written so far, including control characters. */
  shown = "";
  isRaw = false;
  #keys!: ReadableStreamDefaultController<Uint8Array>;
  #seen = 0;
  #resized = () => {};
  #wakers: (() => void)[] = [];

  constructor(columns = 80) {
    this.columns = columns;
    this.input = new ReadableStream({ start: (controller) => void (this.#keys = controller) });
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

  /** Waits for `text` to appear after the previous match. Rejects on timeout. */
  async until(text: string): Promise<void> {
    const deadlineMs = performance.now() + TIMEOUT_MS;
    for (;;) {
      const at = this.shown.indexOf(text, this.#seen);
      if (at >= 0) {
        this.#seen = at + text.length;
        return;
      }
      const remainingMs = deadlineMs - performance.now();
      if (remainingMs <= 0) {
        const unmatched = JSON.stringify(this.shown.slice(this.#seen));
        throw new Error(`timed out waiting for ${JSON.stringify(text)} in ${unmatched}`);
      }
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout(resolve, remainingMs);
      this.#wakers.push(resolve);
      await promise;
      clearTimeout(timer);
    }
  }

  /** Like `until`, but also waits for the end of that line, and returns the line as it appears on screen. */
  async untilLine(fragment: string): Promise<string> {
    await this.until(fragment);
    await this.until("\n");
    return stripVTControlCharacters(this.shown.slice(0, this.#seen).trimEnd().split(/[\r\n]/).at(-1) ?? "");
  }
}
