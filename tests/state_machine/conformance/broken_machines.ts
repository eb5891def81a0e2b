/** Machines that the conformance suite must fail, each with the name of its golden section. */
import { MAX_COMMAND_BYTES } from "../../../packraft/mod.ts";
import type { CommandPlace, StateMachine, Subscription } from "../../../src/state_machine/mod.ts";
import { bytes } from "../../kv/commands.ts";
import { decoder, encoder, MAX_TEXT_BYTES, Texts } from "./texts_machine.ts";

const ONE_BUFFER = new Uint8Array(4 * MAX_TEXT_BYTES);

function inBuffer(buffer: Uint8Array, bytes: Uint8Array): Uint8Array {
  buffer.set(bytes);
  return buffer.subarray(0, bytes.length);
}

/** Each breaks one rule, in a way in which it is easily broken. */
export const BROKEN: readonly (readonly [name: string, what: string, Machine: new () => StateMachine])[] = [
  [
    "shared-read-view",
    "gives a capture the moment of a query that is still open",
    class extends Texts {
      #frozen: string[] | undefined;
      override *query(question: Uint8Array): Generator<Uint8Array> {
        this.#frozen = this.texts;
        try {
          yield* super.query(question);
        } finally {
          this.#frozen = undefined;
        }
      }
      override *capture(): Generator<Uint8Array> {
        for (const text of this.#frozen ?? this.texts) yield encoder.encode(text);
      }
    },
  ],
  [
    "order-by-time",
    "finds the order of its commands by their times, though a batch has one time",
    class extends Texts {
      #times = new Map<string, number>();
      override apply(command: Uint8Array, { elapsedMs }: CommandPlace): Uint8Array {
        const { length } = this.texts;
        const result = super.apply(command);
        for (const text of this.texts.slice(length)) this.#times.set(text, elapsedMs);
        return result;
      }
      override *capture(): Generator<Uint8Array> {
        yield* [...this.#times].map((pair) => JSON.stringify(pair)).toSorted().map(bytes);
      }
      override restore(pages: Iterable<Uint8Array>): void {
        const pairs = [...pages].map((page): [string, number] => JSON.parse(decoder.decode(page)));
        this.#times = new Map(pairs.toSorted(([, a], [, b]) => a - b));
        this.texts = [...this.#times.keys()];
      }
    },
  ],
  [
    "prepare-mutates",
    "does at once what is only announced",
    class extends Texts {
      prepare(commands: readonly Uint8Array[]): void {
        for (const command of commands) this.apply(Uint8Array.of(...command, 33));
      }
    },
  ],
  [
    "applies-unknown-command",
    "carries out what it says that it does not know",
    class extends Texts {
      levelOf = (command: Uint8Array) => command.length > 5 ? Infinity : 0;
    },
  ],
  [
    "level-throws",
    "throws when it is asked for the level of noise",
    class extends Texts {
      levelOf = (command: Uint8Array) => new DataView(command.slice().buffer).getUint32(0) * 0;
    },
  ],
  [
    "apply-throws",
    "throws at what is no text",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return super.apply(encoder.encode(new TextDecoder("utf-8", { fatal: true }).decode(command)));
      }
    },
  ],
  [
    "oversized-result",
    "has results that grow",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(this.texts.join().repeat(20));
      }
    },
  ],
  [
    "reads-clock",
    "notes the time",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return super.apply(encoder.encode(`${decoder.decode(command)} in ${new Date().getFullYear()}`));
      }
    },
  ],
  [
    "calls-date",
    "calls Date without new",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(Date().slice(0, 15));
      }
    },
  ],
  [
    "uses-randomness",
    "throws dice",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return Math.random() < 0.5 ? super.apply(command) : encoder.encode("no luck");
      }
    },
  ],
  [
    "reused-result",
    "gives the same array each time",
    class extends Texts {
      readonly #result = new Uint8Array(1);
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        this.#result[0] = this.texts.length;
        return this.#result;
      }
    },
  ],
  [
    "retained-command",
    "keeps the command itself",
    class extends Texts {
      #last = new Uint8Array();
      override apply(command: Uint8Array): Uint8Array {
        const result = super.apply(command);
        this.#last = command as Uint8Array<ArrayBuffer>;
        return result;
      }
      override *query(): Generator<Uint8Array> {
        yield this.#last.slice();
      }
    },
  ],
  [
    "weak-digest",
    "counts, and forgets what",
    class extends Texts {
      override get digest(): number {
        return this.texts.length >>> 1;
      }
    },
  ],
  [
    "wrong-size",
    "does not know its size",
    class extends Texts {
      override get sizeBytes(): number {
        return NaN;
      }
    },
  ],
  [
    "empty-page",
    "begins with an empty page",
    class extends Texts {
      override *capture(): Generator<Uint8Array> {
        yield new Uint8Array();
        yield* super.capture();
      }
      override restore([_none, ...pages]: Iterable<Uint8Array>): void {
        super.restore(pages);
      }
    },
  ],
  [
    "inconsistent-snapshot",
    "captures whatever there is when a page is taken",
    class extends Texts {
      override *capture(): Generator<Uint8Array> {
        for (let at = 0; at < this.texts.length; at++) yield encoder.encode(this.texts[at]);
      }
    },
  ],
  [
    "restore-merges",
    "adds to what it has",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        for (const page of pages) this.apply(page);
      }
    },
  ],
  [
    "empty-restore-ignored",
    "does nothing without pages",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        const all = [...pages];
        if (all.length > 0) super.restore(all);
      }
    },
  ],
  [
    "inconsistent-query",
    "answers from whatever there is",
    class extends Texts {
      override *query(): Generator<Uint8Array> {
        for (let at = 0; at < this.texts.length; at++) yield encoder.encode(this.texts[at]);
      }
    },
  ],
  [
    "query-mutates",
    "counts a question it does not know as a text",
    class extends Texts {
      override *query(question: Uint8Array): Generator<Uint8Array> {
        if (question.length > 1) this.apply(question.toReversed());
        yield* super.query(question);
      }
    },
  ],
  [
    "missed-events",
    "says nothing when something happens",
    class extends Texts {
      override subscribe(question: Uint8Array): Subscription {
        return super.subscribe(question, () => {});
      }
    },
  ],
  [
    "async-apply",
    "answers later",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return Promise.resolve(super.apply(command)) as unknown as Uint8Array;
      }
    },
  ],
  [
    "async-pass-time",
    "lets time pass later",
    class extends Texts {
      readonly due = { timeMs: Infinity, elapsedMs: 0 };
      passTime(): Promise<void> {
        return Promise.reject(new Error("nobody waits for this"));
      }
    },
  ],
  [
    "pass-time-throws",
    "fails when a day has passed",
    class extends Texts {
      readonly due = { timeMs: Infinity, elapsedMs: 86_400_000 };
      passTime(): void {
        throw new Error("too late");
      }
    },
  ],
  [
    "uses-temporal",
    "asks Temporal for the date",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(`${Temporal.Now.plainDateISO()}`);
      }
    },
  ],
  [
    "unknown-command-mutates",
    "forgets all at a command that it does not know",
    class extends Texts {
      levelOf(command: Uint8Array): number {
        return /^[a-z]+$/.test(decoder.decode(command)) ? 0 : Infinity;
      }
      override apply(command: Uint8Array): Uint8Array {
        if (this.levelOf(command) === 0) return super.apply(command);
        this.texts = [];
        return new Uint8Array();
      }
    },
  ],
  [
    "empty-restore-throws",
    "cannot do without pages",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore(pages);
        if (this.texts.length === 0) throw new Error("no pages");
      }
    },
  ],
  [
    "echoed-command",
    "repeats a command that it does not understand",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return command.length > MAX_TEXT_BYTES ? command.slice() : super.apply(command);
      }
    },
  ],
  [
    "apply-range-error",
    "spreads one kind of command into arguments",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        if (decoder.decode(command.subarray(0, 4)) === "pear") String.fromCharCode(...command);
        return super.apply(command);
      }
    },
  ],
  [
    "largest-command-throws",
    "has no room for the longest command",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        if (command.length === MAX_COMMAND_BYTES) throw new RangeError("no room");
        return super.apply(command);
      }
    },
  ],
  [
    "level-range-error",
    "spreads a command to find its level",
    class extends Texts {
      levelOf = (command: Uint8Array) => Math.min(0, ...command);
    },
  ],
  [
    "pages-read-twice",
    "walks the pages twice",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore([...pages].length > 0 ? pages : []);
      }
    },
  ],
  [
    "pages-as-array",
    "takes the pages for an array",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore((pages as Uint8Array[])[0] === undefined ? [] : pages);
      }
    },
  ],
  [
    "apply-byte-offset",
    "reads a command from the start of its buffer",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return super.apply(new Uint8Array(command.buffer, 0, command.length));
      }
    },
  ],
  [
    "level-byte-offset",
    "finds the level in the whole buffer",
    class extends Texts {
      levelOf = (command: Uint8Array) => command.buffer.byteLength > 10 ? 1 : 0;
    },
  ],
  [
    "query-byte-offset",
    "takes the whole buffer for the question",
    class extends Texts {
      override query(question: Uint8Array): Generator<Uint8Array> {
        return super.query(new Uint8Array(question.buffer));
      }
    },
  ],
  [
    "restore-byte-offset",
    "takes the whole buffer for a page",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore([...pages].map((page) => new Uint8Array(page.buffer)));
      }
    },
  ],
  [
    "result-aliases-command",
    "gives a part of the command as its result",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return command.subarray(0, 8);
      }
    },
  ],
  [
    "apply-overwrites-command",
    "wipes a command that it has applied",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        const result = super.apply(command);
        command.fill(0);
        return result;
      }
    },
  ],
  [
    "level-overwrites-command",
    "sorts a command to find its level",
    class extends Texts {
      levelOf = (command: Uint8Array) => command.sort().length * 0;
    },
  ],
  [
    "prepare-overwrites-command",
    "turns commands round while it prepares",
    class extends Texts {
      prepare = (commands: readonly Uint8Array[]) => commands.forEach((command) => command.reverse());
    },
  ],
  [
    "string-response",
    "answers with strings",
    class extends Texts {
      override *query(): Generator<Uint8Array> {
        yield* this.texts as unknown as Uint8Array[];
      }
    },
  ],
  [
    "string-page",
    "captures strings",
    class extends Texts {
      override *capture(): Generator<Uint8Array> {
        yield* this.texts as unknown as Uint8Array[];
      }
    },
  ],
  [
    "string-event",
    "tells its news as strings",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        const { next, end } = super.subscribe(question, changed);
        return { next: () => next()?.toHex() as unknown as Uint8Array, end };
      }
    },
  ],
  [
    "null-event",
    "gives null when it has no news",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        const { next, end } = super.subscribe(question, changed);
        return { next: () => next() ?? null as unknown as undefined, end };
      }
    },
  ],
  [
    "missing-pass-time",
    "has something due, and nothing that does it",
    class extends Texts {
      readonly due = { timeMs: 0, elapsedMs: 0 };
    },
  ],
  [
    "async-restore",
    "restores later",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): Promise<void> {
        super.restore(pages);
        return Promise.reject(new Error("the disk failed"));
      }
    },
  ],
  [
    "endless-events",
    "gives no bytes when it has no news",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        const { next, end } = super.subscribe(question, changed);
        return { next: () => next() ?? new Uint8Array(), end };
      }
    },
  ],
  [
    "inconsistent-events",
    "keeps only the latest news",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        const { next, end } = super.subscribe(question, changed);
        const latest = (last?: Uint8Array): Uint8Array | undefined => {
          const news = next();
          return news === undefined ? last : latest(news);
        };
        return { next: () => latest(), end };
      }
    },
  ],
  [
    "subscriber-mutates",
    "notes its subscribers in its state",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        this.apply(encoder.encode("watched"));
        return super.subscribe(question, changed);
      }
    },
  ],
  [
    "subscribe-mutates",
    "forgets all at a subscription that it does not know",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        if (question.length > 1) this.texts = [];
        return super.subscribe(question, changed);
      }
    },
  ],
  [
    "reused-response",
    "gives all answers in one buffer",
    class extends Texts {
      override *query(question: Uint8Array): Generator<Uint8Array> {
        const buffer = new Uint8Array(4 * MAX_TEXT_BYTES);
        for (const answer of super.query(question)) yield inBuffer(buffer, answer);
      }
    },
  ],
  ...([
    ["reused-event", "all news in one buffer", (news: Uint8Array) => inBuffer(ONE_BUFFER, news)],
    ["oversized-event", "news that is too long", () => new Uint8Array(2_000_000)],
  ] as const).map(([name, what, instead]) =>
    [
      name,
      `gives ${what}`,
      class extends Texts {
        override subscribe(question: Uint8Array, changed: () => void): Subscription {
          const { next, end } = super.subscribe(question, changed);
          return { end, next: () => [next()].map((news) => news && instead(news))[0] };
        }
      },
    ] as const
  ),
  [
    "restore-during-query",
    "empties the list of an open query when it is restored",
    class extends Texts {
      readonly #open = new Set<Uint8Array[]>();
      override *query(question: Uint8Array): Generator<Uint8Array> {
        const answers = [...super.query(question)];
        this.#open.add(answers);
        yield* answers;
      }
      override restore(pages: Iterable<Uint8Array>): void {
        for (const answers of this.#open) answers.length = 0;
        super.restore(pages);
      }
    },
  ],
  [
    "depends-on-subscribers",
    "says in a result how many were told",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(`told ${this.subscribers.size}`);
      }
    },
  ],
  [
    "depends-on-queries",
    "says in a result whether anybody has read",
    class extends Texts {
      #isRead = false;
      override query(question: Uint8Array): Generator<Uint8Array> {
        this.#isRead = true;
        return super.query(question);
      }
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(`${this.#isRead}`);
      }
    },
  ],
  [
    "depends-on-snapshots",
    "says in a result whether it was ever saved",
    class extends Texts {
      #isSaved = false;
      override capture(): Generator<Uint8Array> {
        this.#isSaved = true;
        return super.capture();
      }
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(`${this.#isSaved}`);
      }
    },
  ],
  [
    "depends-on-prepare",
    "takes it for granted that all prepared commands come",
    class extends Texts {
      #prepared: Uint8Array[] = [];
      prepare(commands: readonly Uint8Array[]): void {
        this.#prepared = commands.map((command) => command.slice());
      }
      override apply(command: Uint8Array): Uint8Array {
        return super.apply(this.#prepared.shift() ?? command);
      }
    },
  ],
  [
    "deadline-not-restored",
    "sets its timer only at a command",
    class extends Texts {
      due: { timeMs: number; elapsedMs: number } | undefined;
      override apply(command: Uint8Array): Uint8Array {
        this.due = { timeMs: Infinity, elapsedMs: 0 };
        return super.apply(command);
      }
      passTime({ elapsedMs }: { elapsedMs: number }): void {
        if (elapsedMs > 1_000_000) this.texts = this.texts.slice(1);
      }
      override restore(pages: Iterable<Uint8Array>): void {
        this.due = undefined;
        super.restore(pages);
      }
    },
  ],
  [
    "single-subscriber",
    "has room for one subscriber",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        this.subscribers.clear();
        return super.subscribe(question, changed);
      }
    },
  ],
  [
    "closes-all-subscriptions",
    "ends all subscriptions with one",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        return { ...super.subscribe(question, changed), end: () => this.subscribers.clear() };
      }
    },
  ],
  [
    "notifies-last-subscriber",
    "wakes only its last subscriber",
    class extends Texts {
      #changed = () => {};
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        this.#changed = changed;
        return super.subscribe(question, () => this.#changed());
      }
    },
  ],
  ...[NaN, -1, 0.5, undefined].map((level) =>
    [
      `level-${level}`,
      `gives ${level} as a level`,
      class extends Texts {
        levelOf = () => level as number;
      },
    ] as const
  ),
  ...["", "é".repeat(33), "\ud800"].map((name) =>
    [
      `name-length-${name.length}`,
      `has the name ${JSON.stringify(name)}`,
      class extends Texts {
        override readonly name = name;
      },
    ] as const
  ),
];
