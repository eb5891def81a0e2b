/**
 * A client that finds no leader asks again, many times a second. In a classroom an election takes ten seconds, and these
 * lines would hide it. So the same question with the same refusal is shown once.
 *
 * @module
 */

export class RepeatedRefusals {
  #question: string | undefined;
  #refusal: string | undefined;
  #isRepeatTold = false;

  /** What to show of a question, if anything. */
  asked(text: string): string | undefined {
    if (text === this.#question && this.#refusal !== undefined) {
      if (this.#isRepeatTold) return undefined;
      this.#isRepeatTold = true;
      return `${text} (again; repeats are not shown)`;
    }
    this.forget();
    this.#question = text;
    return text;
  }

  /** What to show of an answer, if anything. */
  answered(text: string, isRefusal: boolean): string | undefined {
    if (text === this.#refusal) return undefined;
    this.#refusal = isRefusal ? text : undefined;
    return text;
  }

  /** Something has happened, so the answer may be different now. */
  forget(): void {
    this.#refusal = undefined;
    this.#isRepeatTold = false;
  }
}
