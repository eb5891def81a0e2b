/**
 * Shows a person that a command still waits, and for how long. It goes as soon as there is something to read.
 *
 * @module
 */
import { duration } from "../../diagnostics/explain/phrases.ts";
import type { CliIo } from "./io.ts";

/** Most answers come sooner. */
const PATIENCE_MS = 800;
const FRAME_MS = 120;
const FRAMES = ["⠋", "⠙", "⠹", "⠸", "⠼", "⠴", "⠦", "⠧", "⠇", "⠏"];

export class Spinner implements Disposable {
  /** The same as the given one. Whatever uses it ends the spinner. */
  readonly io: CliIo;
  readonly #err: (text: string) => void;
  readonly #beganMs = performance.now();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #frame = 0;

  constructor(io: CliIo, patienceMs = PATIENCE_MS) {
    this.#err = (text) => io.err(text);
    // Only a terminal can show it turning.
    if (io.isColourful && io.terminal !== undefined) {
      this.#timer = setTimeout(() => this.#timer = setInterval(() => this.#turn(), FRAME_MS), patienceMs);
    }
    const end = () => this[Symbol.dispose]();
    this.io = new Proxy(io, {
      get(target, name) {
        if (name !== "isColourful" && name !== "columns") end();
        const member = Reflect.get(target, name, target);
        return typeof member === "function" ? member.bind(target) : member;
      },
    });
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#frame > 0) this.#err("\r\x1b[K");
    this.#frame = 0;
  }

  #turn(): void {
    const waitedMs = performance.now() - this.#beganMs;
    this.#err(`\r${FRAMES[this.#frame++ % FRAMES.length]} waiting for ${duration(waitedMs)}\x1b[K`);
  }
}
