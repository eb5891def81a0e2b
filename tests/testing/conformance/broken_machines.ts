/** State machines that must fail the conformance check, each with the name of its golden section. */
import { MAX_COMMAND_BYTES } from "../../../packraft/mod.ts";
import type { CommandContext, StateMachine, Subscription } from "../../../src/state_machine/mod.ts";
import { bytes } from "../../support/kv/commands.ts";
import { decoder, encoder, MAX_TEXT_BYTES, Texts } from "./texts_machine.ts";

const ONE_BUFFER = new Uint8Array(4 * MAX_TEXT_BYTES);

function inBuffer(buffer: Uint8Array, bytes: Uint8Array): Uint8Array {
  buffer.set(bytes);
  return buffer.subarray(0, bytes.length);
}

/** Each violates one rule through a plausible mistake. */
export const BROKEN: readonly (readonly [name: string, what: string, Machine: new () => StateMachine])[] = [
  [
    "shared-read-view",
    "snapshots the read view of an open query",
    class extends Texts {
      #frozen: string[] | undefined;
      override *query(query: Uint8Array): Generator<Uint8Array> {
        this.#frozen = this.texts;
        try {
          yield* super.query(query);
        } finally {
          this.#frozen = undefined;
        }
      }
      override *snapshot(): Generator<Uint8Array> {
        for (const text of this.#frozen ?? this.texts) yield encoder.encode(text);
      }
    },
  ],
  [
    "order-by-time",
    "orders commands by timestamp although a batch shares one",
    class extends Texts {
      #times = new Map<string, number>();
      override apply(command: Uint8Array, { elapsedMs }: CommandContext): Uint8Array {
        const { length } = this.texts;
        const result = super.apply(command);
        for (const text of this.texts.slice(length)) this.#times.set(text, elapsedMs);
        return result;
      }
      override *snapshot(): Generator<Uint8Array> {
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
    "prefetch-mutates",
    "applies commands in prefetch()",
    class extends Texts {
      prefetch(commands: readonly Uint8Array[]): void {
        for (const command of commands) this.apply(Uint8Array.of(...command, 33));
      }
    },
  ],
  [
    "applies-unknown-command",
    "applies a command that it reports as unknown",
    class extends Texts {
      requiredLevel = (command: Uint8Array) => command.length > 5 ? Infinity : 0;
    },
  ],
  [
    "level-throws",
    "throws in requiredLevel() on random bytes",
    class extends Texts {
      requiredLevel = (command: Uint8Array) => new DataView(command.slice().buffer).getUint32(0) * 0;
    },
  ],
  [
    "apply-throws",
    "throws on invalid UTF-8",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return super.apply(encoder.encode(new TextDecoder("utf-8", { fatal: true }).decode(command)));
      }
    },
  ],
  [
    "oversized-result",
    "returns unbounded results",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(this.texts.join().repeat(20));
      }
    },
  ],
  [
    "reads-clock",
    "reads the clock",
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
    "uses Math.random()",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return Math.random() < 0.5 ? super.apply(command) : encoder.encode("no luck");
      }
    },
  ],
  [
    "reused-result",
    "reuses its result buffer",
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
    "retains the command buffer",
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
    "has a digest that ignores the contents",
    class extends Texts {
      override get digest(): number {
        return this.texts.length >>> 1;
      }
    },
  ],
  [
    "wrong-size",
    "reports NaN as its size",
    class extends Texts {
      override get sizeBytes(): number {
        return NaN;
      }
    },
  ],
  [
    "empty-page",
    "yields an empty snapshot page",
    class extends Texts {
      override *snapshot(): Generator<Uint8Array> {
        yield new Uint8Array();
        yield* super.snapshot();
      }
      override restore([_none, ...pages]: Iterable<Uint8Array>): void {
        super.restore(pages);
      }
    },
  ],
  [
    "inconsistent-snapshot",
    "snapshots live state",
    class extends Texts {
      override *snapshot(): Generator<Uint8Array> {
        for (let at = 0; at < this.texts.length; at++) yield encoder.encode(this.texts[at]);
      }
    },
  ],
  [
    "restore-merges",
    "merges a snapshot into its existing state",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        for (const page of pages) this.apply(page);
      }
    },
  ],
  [
    "empty-restore-ignored",
    "ignores an empty restore",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        const all = [...pages];
        if (all.length > 0) super.restore(all);
      }
    },
  ],
  [
    "inconsistent-query",
    "streams query results from live state",
    class extends Texts {
      override *query(): Generator<Uint8Array> {
        for (let at = 0; at < this.texts.length; at++) yield encoder.encode(this.texts[at]);
      }
    },
  ],
  [
    "query-mutates",
    "changes its state on an unknown query",
    class extends Texts {
      override *query(query: Uint8Array): Generator<Uint8Array> {
        if (query.length > 1) this.apply(query.toReversed());
        yield* super.query(query);
      }
    },
  ],
  [
    "missed-events",
    "never notifies subscribers",
    class extends Texts {
      override subscribe(query: Uint8Array): Subscription {
        return super.subscribe(query, () => {});
      }
    },
  ],
  [
    "async-apply",
    "has an async apply()",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return Promise.resolve(super.apply(command)) as unknown as Uint8Array;
      }
    },
  ],
  [
    "async-advance-time",
    "has an async advanceTime()",
    class extends Texts {
      readonly nextDeadline = { timeMs: Infinity, elapsedMs: 0 };
      advanceTime(): Promise<void> {
        return Promise.reject(new Error("never awaited"));
      }
    },
  ],
  [
    "advance-time-throws",
    "throws in advanceTime() after a day",
    class extends Texts {
      readonly nextDeadline = { timeMs: Infinity, elapsedMs: 86_400_000 };
      advanceTime(): void {
        throw new Error("too late");
      }
    },
  ],
  [
    "uses-temporal",
    "reads the date from Temporal",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(`${Temporal.Now.plainDateISO()}`);
      }
    },
  ],
  [
    "unknown-command-mutates",
    "clears its state on an unknown command",
    class extends Texts {
      requiredLevel(command: Uint8Array): number {
        return /^[a-z]+$/.test(decoder.decode(command)) ? 0 : Infinity;
      }
      override apply(command: Uint8Array): Uint8Array {
        if (this.requiredLevel(command) === 0) return super.apply(command);
        this.texts = [];
        return new Uint8Array();
      }
    },
  ],
  [
    "empty-restore-throws",
    "throws on an empty restore",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore(pages);
        if (this.texts.length === 0) throw new Error("no pages");
      }
    },
  ],
  [
    "echoed-command",
    "echoes an invalid command",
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
    "throws on a maximum-size command",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        if (command.length === MAX_COMMAND_BYTES) throw new RangeError("buffer too small");
        return super.apply(command);
      }
    },
  ],
  [
    "level-range-error",
    "spreads a command to find its level",
    class extends Texts {
      requiredLevel = (command: Uint8Array) => Math.min(0, ...command);
    },
  ],
  [
    "pages-read-twice",
    "iterates over the pages twice",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore([...pages].length > 0 ? pages : []);
      }
    },
  ],
  [
    "pages-as-array",
    "treats the pages as an array",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore((pages as Uint8Array[])[0] === undefined ? [] : pages);
      }
    },
  ],
  [
    "apply-byte-offset",
    "ignores a command's byteOffset",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        return super.apply(new Uint8Array(command.buffer, 0, command.length));
      }
    },
  ],
  [
    "level-byte-offset",
    "reads the whole underlying buffer in requiredLevel()",
    class extends Texts {
      requiredLevel = (command: Uint8Array) => command.buffer.byteLength > 10 ? 1 : 0;
    },
  ],
  [
    "query-byte-offset",
    "reads a query's whole underlying buffer",
    class extends Texts {
      override query(query: Uint8Array): Generator<Uint8Array> {
        return super.query(new Uint8Array(query.buffer));
      }
    },
  ],
  [
    "restore-byte-offset",
    "reads a page's whole underlying buffer",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): void {
        super.restore([...pages].map((page) => new Uint8Array(page.buffer)));
      }
    },
  ],
  [
    "result-aliases-command",
    "returns a view of the command",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return command.subarray(0, 8);
      }
    },
  ],
  [
    "apply-overwrites-command",
    "overwrites the command in apply()",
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
    "overwrites the command in requiredLevel()",
    class extends Texts {
      requiredLevel = (command: Uint8Array) => command.sort().length * 0;
    },
  ],
  [
    "prefetch-overwrites-command",
    "overwrites commands in prefetch()",
    class extends Texts {
      prefetch = (commands: readonly Uint8Array[]) => commands.forEach((command) => command.reverse());
    },
  ],
  [
    "string-response",
    "yields strings as query results",
    class extends Texts {
      override *query(): Generator<Uint8Array> {
        yield* this.texts as unknown as Uint8Array[];
      }
    },
  ],
  [
    "string-page",
    "yields strings as snapshot pages",
    class extends Texts {
      override *snapshot(): Generator<Uint8Array> {
        yield* this.texts as unknown as Uint8Array[];
      }
    },
  ],
  [
    "string-event",
    "emits strings as events",
    class extends Texts {
      override subscribe(query: Uint8Array, changed: () => void): Subscription {
        const { next, close } = super.subscribe(query, changed);
        return { next: () => next()?.toHex() as unknown as Uint8Array, close };
      }
    },
  ],
  [
    "null-event",
    "returns null when no event is pending",
    class extends Texts {
      override subscribe(query: Uint8Array, changed: () => void): Subscription {
        const { next, close } = super.subscribe(query, changed);
        return { next: () => next() ?? null as unknown as undefined, close };
      }
    },
  ],
  [
    "missing-advance-time",
    "has a deadline but no advanceTime()",
    class extends Texts {
      readonly nextDeadline = { timeMs: 0, elapsedMs: 0 };
    },
  ],
  [
    "async-restore",
    "has an async restore()",
    class extends Texts {
      override restore(pages: Iterable<Uint8Array>): Promise<void> {
        super.restore(pages);
        return Promise.reject(new Error("the disk failed"));
      }
    },
  ],
  [
    "endless-events",
    "returns empty events forever",
    class extends Texts {
      override subscribe(query: Uint8Array, changed: () => void): Subscription {
        const { next, close } = super.subscribe(query, changed);
        return { next: () => next() ?? new Uint8Array(), close };
      }
    },
  ],
  [
    "inconsistent-events",
    "keeps only the latest event",
    class extends Texts {
      override subscribe(query: Uint8Array, changed: () => void): Subscription {
        const { next, close } = super.subscribe(query, changed);
        const latest = (last?: Uint8Array): Uint8Array | undefined => {
          const event = next();
          return event === undefined ? last : latest(event);
        };
        return { next: () => latest(), close };
      }
    },
  ],
  [
    "subscriber-mutates",
    "records subscribers in its state",
    class extends Texts {
      override subscribe(query: Uint8Array, changed: () => void): Subscription {
        this.apply(encoder.encode("watched"));
        return super.subscribe(query, changed);
      }
    },
  ],
  [
    "subscribe-mutates",
    "clears its state on an unknown subscription",
    class extends Texts {
      override subscribe(query: Uint8Array, changed: () => void): Subscription {
        if (query.length > 1) this.texts = [];
        return super.subscribe(query, changed);
      }
    },
  ],
  [
    "reused-response",
    "reuses one buffer for all query results",
    class extends Texts {
      override *query(query: Uint8Array): Generator<Uint8Array> {
        const buffer = new Uint8Array(4 * MAX_TEXT_BYTES);
        for (const result of super.query(query)) yield inBuffer(buffer, result);
      }
    },
  ],
  ...([
    ["reused-event", "all events in one buffer", (event: Uint8Array) => inBuffer(ONE_BUFFER, event)],
    ["oversized-event", "oversized events", () => new Uint8Array(2_000_000)],
  ] as const).map(([name, what, instead]) =>
    [
      name,
      `emits ${what}`,
      class extends Texts {
        override subscribe(query: Uint8Array, changed: () => void): Subscription {
          const { next, close } = super.subscribe(query, changed);
          return { close, next: () => [next()].map((event) => event && instead(event))[0] };
        }
      },
    ] as const
  ),
  [
    "restore-during-query",
    "clears an open query's results on restore",
    class extends Texts {
      readonly #open = new Set<Uint8Array[]>();
      override *query(query: Uint8Array): Generator<Uint8Array> {
        const results = [...super.query(query)];
        this.#open.add(results);
        yield* results;
      }
      override restore(pages: Iterable<Uint8Array>): void {
        for (const results of this.#open) results.length = 0;
        super.restore(pages);
      }
    },
  ],
  [
    "depends-on-subscribers",
    "returns results that depend on subscribers",
    class extends Texts {
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(`notified ${this.subscribers.size}`);
      }
    },
  ],
  [
    "depends-on-queries",
    "returns results that depend on earlier queries",
    class extends Texts {
      #isRead = false;
      override query(query: Uint8Array): Generator<Uint8Array> {
        this.#isRead = true;
        return super.query(query);
      }
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(`${this.#isRead}`);
      }
    },
  ],
  [
    "depends-on-snapshots",
    "returns results that depend on earlier snapshots",
    class extends Texts {
      #isSaved = false;
      override snapshot(): Generator<Uint8Array> {
        this.#isSaved = true;
        return super.snapshot();
      }
      override apply(command: Uint8Array): Uint8Array {
        super.apply(command);
        return encoder.encode(`${this.#isSaved}`);
      }
    },
  ],
  [
    "depends-on-prefetch",
    "assumes that every prefetched command is applied",
    class extends Texts {
      #prepared: Uint8Array[] = [];
      prefetch(commands: readonly Uint8Array[]): void {
        this.#prepared = commands.map((command) => command.slice());
      }
      override apply(command: Uint8Array): Uint8Array {
        return super.apply(this.#prepared.shift() ?? command);
      }
    },
  ],
  [
    "deadline-not-restored",
    "does not restore its deadline",
    class extends Texts {
      nextDeadline: { timeMs: number; elapsedMs: number } | undefined;
      override apply(command: Uint8Array): Uint8Array {
        this.nextDeadline = { timeMs: Infinity, elapsedMs: 0 };
        return super.apply(command);
      }
      advanceTime({ elapsedMs }: { elapsedMs: number }): void {
        if (elapsedMs > 1_000_000) this.texts = this.texts.slice(1);
      }
      override restore(pages: Iterable<Uint8Array>): void {
        this.nextDeadline = undefined;
        super.restore(pages);
      }
    },
  ],
  [
    "single-subscriber",
    "supports only one subscriber",
    class extends Texts {
      override subscribe(query: Uint8Array, changed: () => void): Subscription {
        this.subscribers.clear();
        return super.subscribe(query, changed);
      }
    },
  ],
  [
    "closes-all-subscriptions",
    "closes all subscriptions when one closes",
    class extends Texts {
      override subscribe(query: Uint8Array, changed: () => void): Subscription {
        return { ...super.subscribe(query, changed), close: () => this.subscribers.clear() };
      }
    },
  ],
  [
    "notifies-last-subscriber",
    "wakes only its last subscriber",
    class extends Texts {
      #changed = () => {};
      override subscribe(query: Uint8Array, changed: () => void): Subscription {
        this.#changed = changed;
        return super.subscribe(query, () => this.#changed());
      }
    },
  ],
  ...[NaN, -1, 0.5, undefined].map((level) =>
    [
      `level-${level}`,
      `returns ${level} as a level`,
      class extends Texts {
        requiredLevel = () => level as number;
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
