/** Machines that the conformance suite must fail, each with the rule that it must name. */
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
export const BROKEN: readonly (readonly [rule: RegExp, what: string, Machine: new () => StateMachine])[] = [
  [
    /overlap show each its own moment.*a capture began during the query .* the newer one did not/,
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
    /restore\(\).*its answers were different/,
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
    /prepare\(\) changes nothing/,
    "does at once what is only announced",
    class extends Texts {
      prepare(commands: readonly Uint8Array[]): void {
        for (const command of commands) this.apply(Uint8Array.of(...command, 33));
      }
    },
  ],
  [
    /a command that it does not know changes nothing.*changed the state/,
    "carries out what it says that it does not know",
    class extends Texts {
      levelOf = (command: Uint8Array) => command.length > 5 ? Infinity : 0;
    },
  ],
  [
    /levelOf\(\) gives a whole number.*it threw/,
    "throws when it is asked for the level of noise",
    class extends Texts {
      levelOf = (command: Uint8Array) => new DataView(command.slice().buffer).getUint32(0) * 0;
    },
  ],
  [
    /no bytes make apply\(\) throw/,
    "throws at what is no text",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return super.apply(encoder.encode(new TextDecoder("utf-8", { fatal: true }).decode(command)));
      }
    },
  ],
  [
    /a result has at most 1024 B/,
    "has results that grow",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(this.texts.join().repeat(20));
      }
    },
  ],
  [
    /the same commands make the same state/,
    "notes the time",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return super.apply(encoder.encode(`${decoder.decode(command)} in ${new Date().getFullYear()}`));
      }
    },
  ],
  [
    /the same commands make the same state/,
    "calls Date without new",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(Date().slice(0, 15));
      }
    },
  ],
  [
    /the same commands make the same state/,
    "throws dice",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return Math.random() < 0.5 ? super.apply(command) : encoder.encode("no luck");
      }
    },
  ],
  [
    /a result stays as it was given/,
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
    /the bytes of a command are read while it is applied, and not kept/,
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
    /digest is equal where states are equal, and different where they differ/,
    "counts, and forgets what",
    class extends Texts {
      override get digest(): number {
        return this.texts.length >>> 1;
      }
    },
  ],
  [
    /sizeBytes is about what capture\(\) gives/,
    "does not know its size",
    class extends Texts {
      override get sizeBytes(): number {
        return NaN;
      }
    },
  ],
  [
    /pages have 1 B to 2 MiB/,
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
    /capture\(\) gives the state at the moment/,
    "captures whatever there is when a page is taken",
    class extends Texts {
      override *capture(): Generator<Uint8Array> {
        for (let at = 0; at < this.texts.length; at++) yield encoder.encode(this.texts[at]);
      }
    },
  ],
  [
    /restore\(\) brings back all that was captured, and nothing else/,
    "adds to what it has",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        for (const page of pages) this.apply(page);
      }
    },
  ],
  [
    /restore\(\) without pages brings back the beginning/,
    "does nothing without pages",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        const all = [...pages];
        if (all.length > 0) super.restore(all);
      }
    },
  ],
  [
    /query\(\) answers from the moment/,
    "answers from whatever there is",
    class extends Texts {
      override *query(): Generator<Uint8Array> {
        for (let at = 0; at < this.texts.length; at++) yield encoder.encode(this.texts[at]);
      }
    },
  ],
  [
    /query\(\) changes nothing/,
    "counts a question it does not know as a text",
    class extends Texts {
      override *query(question: Uint8Array): Generator<Uint8Array> {
        if (question.length > 1) this.apply(question.toReversed());
        yield* super.query(question);
      }
    },
  ],
  [
    /subscribe\(\) tells all that happens/,
    "says nothing when something happens",
    class extends Texts {
      override subscribe(question: Uint8Array): Subscription {
        return super.subscribe(question, () => {});
      }
    },
  ],
  [
    /in a Uint8Array.*it gave a promise/,
    "answers later",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return Promise.resolve(super.apply(command)) as unknown as Uint8Array;
      }
    },
  ],
  [
    /passTime\(\) gave a promise/,
    "lets time pass later",
    class extends Texts {
      readonly due = { timeMs: Infinity, elapsedMs: 0 };
      passTime(): Promise<void> {
        return Promise.reject(new Error("nobody waits for this"));
      }
    },
  ],
  [
    /no time passTime\(\).*too late/,
    "fails when a day has passed",
    class extends Texts {
      readonly due = { timeMs: Infinity, elapsedMs: 86_400_000 };
      passTime(): void {
        throw new Error("too late");
      }
    },
  ],
  [
    /the same commands make the same state/,
    "asks Temporal for the date",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(`${Temporal.Now.plainDateISO()}`);
      }
    },
  ],
  [
    /a command that it does not know changes nothing/,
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
    /restore\(\) without pages.*it threw: Error: no pages, at .*restore/,
    "cannot do without pages",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore(pages);
        if (this.texts.length === 0) throw new Error("no pages");
      }
    },
  ],
  [
    /a result has at most 1024 B.*had \d+ B/,
    "repeats a command that it does not understand",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return command.length > MAX_TEXT_BYTES ? command.slice() : super.apply(command);
      }
    },
  ],
  [
    /no bytes make apply\(\) throw.*RangeError/,
    "spreads one kind of command into arguments",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        if (decoder.decode(command.subarray(0, 4)) === "pear") String.fromCharCode(...command);
        return super.apply(command);
      }
    },
  ],
  [
    /no bytes make apply\(\) throw.*\(2097152 B\)/,
    "has no room for the longest command",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        if (command.length === MAX_COMMAND_BYTES) throw new RangeError("no room");
        return super.apply(command);
      }
    },
  ],
  [
    /levelOf\(\) gives a whole number.*it threw.*RangeError/,
    "spreads a command to find its level",
    class extends Texts {
      levelOf = (command: Uint8Array) => Math.min(0, ...command);
    },
  ],
  [
    /restore\(\) brings back all.*different.*only once/,
    "walks the pages twice",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore([...pages].length > 0 ? pages : []);
      }
    },
  ],
  [
    /restore\(\) brings back all.*did not take all pages/,
    "takes the pages for an array",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore((pages as Uint8Array[])[0] === undefined ? [] : pages);
      }
    },
  ],
  [
    /byteOffset.*what apply\(\) did/,
    "reads a command from the start of its buffer",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return super.apply(new Uint8Array(command.buffer, 0, command.length));
      }
    },
  ],
  [
    /byteOffset.*the level of/,
    "finds the level in the whole buffer",
    class extends Texts {
      levelOf = (command: Uint8Array) => command.buffer.byteLength > 10 ? 1 : 0;
    },
  ],
  [
    /byteOffset.*the answers to/,
    "takes the whole buffer for the question",
    class extends Texts {
      override query(question: Uint8Array): Generator<Uint8Array> {
        return super.query(new Uint8Array(question.buffer));
      }
    },
  ],
  [
    /byteOffset.*after restore\(\)/,
    "takes the whole buffer for a page",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore([...pages].map((page) => new Uint8Array(page.buffer)));
      }
    },
  ],
  [
    /and not kept.*was a view of the command/,
    "gives a part of the command as its result",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return command.subarray(0, 8);
      }
    },
  ],
  [
    /a command are not changed.*apply\(\) wrote into/,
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
    /a command are not changed.*levelOf\(\) wrote into/,
    "sorts a command to find its level",
    class extends Texts {
      levelOf = (command: Uint8Array) => command.sort().length * 0;
    },
  ],
  [
    /a command are not changed.*prepare\(\) wrote into/,
    "turns commands round while it prepares",
    class extends Texts {
      prepare = (commands: readonly Uint8Array[]) => commands.forEach((command) => command.reverse());
    },
  ],
  [
    /each in a Uint8Array.*query\(\) gave a value of type string/,
    "answers with strings",
    class extends Texts {
      override *query(): Generator<Uint8Array> {
        yield* this.texts as unknown as Uint8Array[];
      }
    },
  ],
  [
    /each in a Uint8Array.*capture\(\) gave a value of type string/,
    "captures strings",
    class extends Texts {
      override *capture(): Generator<Uint8Array> {
        yield* this.texts as unknown as Uint8Array[];
      }
    },
  ],
  [
    /in Uint8Arrays.*next\(\) gave a value of type string/,
    "tells its news as strings",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        const { next, end } = super.subscribe(question, changed);
        return { next: () => next()?.toHex() as unknown as Uint8Array, end };
      }
    },
  ],
  [
    /in Uint8Arrays.*next\(\) gave nothing/,
    "gives null when it has no news",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        const { next, end } = super.subscribe(question, changed);
        return { next: () => next() ?? null as unknown as undefined, end };
      }
    },
  ],
  [
    /no passTime\(\) to carry it out/,
    "has something due, and nothing that does it",
    class extends Texts {
      readonly due = { timeMs: 0, elapsedMs: 0 };
    },
  ],
  [
    /restore\(\) gave a promise/,
    "restores later",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): Promise<void> {
        super.restore(pages);
        return Promise.reject(new Error("the disk failed"));
      }
    },
  ],
  [
    /next\(\) gave bytes 100000 times in a row/,
    "gives no bytes when it has no news",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        const { next, end } = super.subscribe(question, changed);
        return { next: () => next() ?? new Uint8Array(), end };
      }
    },
  ],
  [
    /subscribe\(\) tells all.*got different news/,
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
    /subscribe\(\) changes nothing.*with a subscriber/,
    "notes its subscribers in its state",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        this.apply(encoder.encode("watched"));
        return super.subscribe(question, changed);
      }
    },
  ],
  [
    /subscribe\(\) changes nothing.*after the question/,
    "forgets all at a subscription that it does not know",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        if (question.length > 1) this.texts = [];
        return super.subscribe(question, changed);
      }
    },
  ],
  [
    /each answer has memory of its own/,
    "gives all answers in one buffer",
    class extends Texts {
      override *query(question: Uint8Array): Generator<Uint8Array> {
        const buffer = new Uint8Array(4 * MAX_TEXT_BYTES);
        for (const answer of super.query(question)) yield inBuffer(buffer, answer);
      }
    },
  ],
  ...([
    [/has each its own memory/, "all news in one buffer", (news: Uint8Array) => inBuffer(ONE_BUFFER, news)],
    [/news of 2000000 B/, "news that is too long", () => new Uint8Array(2_000_000)],
  ] as const).map(([rule, what, instead]) =>
    [
      rule,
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
    /a query outlasts restore\(\).*restored during the query/,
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
    /do not depend on what one node alone is asked.*with subscribers/,
    "says in a result how many were told",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(`told ${this.subscribers.size}`);
      }
    },
  ],
  [
    /do not depend on what one node alone is asked.*with queries/,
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
    /do not depend on what one node alone is asked.*with captures/,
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
    /do not depend on what one node alone is asked.*with prepare\(\)/,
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
    /restore\(\) brings back what is due/,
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
    /do not disturb each other.*got other news than one alone/,
    "has room for one subscriber",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        this.subscribers.clear();
        return super.subscribe(question, changed);
      }
    },
  ],
  [
    /do not disturb each other.*got other news than one alone/,
    "ends all subscriptions with one",
    class extends Texts {
      override subscribe(question: Uint8Array, changed: () => void): Subscription {
        return { ...super.subscribe(question, changed), end: () => this.subscribers.clear() };
      }
    },
  ],
  [
    /do not disturb each other.*got other news than one alone/,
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
      /levelOf\(\) gives a whole number.*it gave/,
      `gives ${level} as a level`,
      class extends Texts {
        levelOf = () => level as number;
      },
    ] as const
  ),
  ...["", "é".repeat(33), "\ud800"].map((name) =>
    [
      /name is a text of 1 to 64 B/,
      `has the name ${JSON.stringify(name)}`,
      class extends Texts {
        override readonly name = name;
      },
    ] as const
  ),
];
