/** The suite that any state machine can be put through: it takes what is right, and names what is wrong with the rest. */
import { assertEquals, assertThrows } from "@std/assert";
import { Counter } from "../../../examples/counter/counter.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import type { CommandPlace, Subscription } from "../../../src/state_machine/mod.ts";
import { checkStateMachine, MachineCheckError } from "../../../src/state_machine/conformance/mod.ts";
import { inAnotherWorld } from "../../../src/state_machine/conformance/altered_environment.ts";
import { bytes } from "../../kv/commands.ts";
import { atomic, commandOf, mutation, questionOf, range } from "../../kv/store_commands.ts";
import { BROKEN } from "./broken_machines.ts";
import { encoder, Texts } from "./texts_machine.ts";
import { slowTest } from "../../../tools/slow_test.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/machine_check.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const SAMPLES = {
  commands: ["apple", "pear", "apricot", "plum"].map((text) => encoder.encode(text)),
  questions: ["", "a"].map((text) => encoder.encode(text)),
};

const stripPaths = (message: string) => message.replace(/[\w.]*?(\w+) \(file:.*?:\d+:\d+\)/g, "$1 (FILE)");

Deno.test("checkStateMachine() takes a machine that keeps its contract", () => {
  checkStateMachine(() => new Texts(), SAMPLES);
});

Deno.test("a machine whose subscribe() takes other questions is told of the samples for those", () => {
  class Topics extends Texts {
    override subscribe(question: Uint8Array, changed: () => void): Subscription {
      if (question[0] !== 0x23) throw new Error("no such topic");
      return super.subscribe(question.subarray(1), changed);
    }
  }
  golden(
    "missing-watch-samples",
    stripPaths(assertThrows(() => checkStateMachine(() => new Topics(), SAMPLES), MachineCheckError).message),
  );
  checkStateMachine(() => new Topics(), { ...SAMPLES, watched: [encoder.encode("#a")] });
});

slowTest("the key-value store keeps the contract of a state machine, with pages of many pairs too", () => {
  const put = (key: string, value: Uint8Array) => {
    const length = [0x80 | value.length & 0x7f, 0x80 | value.length >>> 7 & 0x7f, value.length >>> 14];
    return Uint8Array.of(key.length, ...encoder.encode(key), ...length, ...value);
  };
  const long = new Uint8Array(40_000).fill(7);
  checkStateMachine(() => new KeyValueMachine(), {
    commands: [
      Uint8Array.of(1, 97, 1, 49),
      Uint8Array.of(1, 97, 1, 50),
      Uint8Array.of(1, 98, 0),
      Uint8Array.of(0, 1, 1, 97),
      ...["c", "dd", "e", "f"].map((key) => put(key, long)),
      atomic([
        mutation("set", "g", "1", { ttlMs: 200 }),
        mutation("deleteRange", "dd", "", { before: bytes("ee") }),
      ]),
      atomic([mutation("set", "h", "1", { expiresAtMs: 50_000 })], { space: "other" }),
      commandOf("grantLease", { ttlMs: 300 }),
      // The index of the grant, as the check numbers its entries.
      atomic([mutation("set", "i", "1", { lease: 31 }), mutation("setVersionstamped", "j")], {
        space: "other",
      }),
      commandOf("renewLease", { lease: 31 }),
      commandOf("endLease", { lease: 31 }),
      commandOf("dropSpace", { space: "other" }),
      commandOf("deleteSome", { space: "", from: bytes("c"), before: bytes("d") }),
    ],
    questions: [
      Uint8Array.of(1, 97),
      Uint8Array.of(0, 1),
      questionOf("spaces", {}),
      questionOf("read", { space: "", ranges: [range(), range({ reverse: true, limit: 2 })] }),
      questionOf("read", { space: "other", ranges: [range({ select: "keys" }), range({ select: "count" })] }),
    ],
    watched: [
      questionOf("watch", { space: "", keys: [bytes("a"), bytes("g")], ranges: [], afterVersion: 0 }),
      questionOf("watch", { space: "other", keys: [], ranges: [], afterVersion: 0 }),
    ],
    histories: 5,
  });
});

slowTest("the digest of the example counter tells sums apart that differ only above 32 bits", () => {
  const commands = [1, 2 ** 32, -(2 ** 33)].map((step) => encoder.encode(`${step}`));
  checkStateMachine(() => new Counter(), { commands, questions: [new Uint8Array()], histories: 1 });
});

/** These always break the same rule, but not always at the same command. */
const NONDETERMINISTIC = ["reads-clock", "calls-date", "uses-randomness", "uses-temporal"];

for (const [name, what, Machine] of BROKEN) {
  Deno.test(`checkStateMachine() names the rule that a machine breaks which ${what}`, () => {
    const error = assertThrows(() => checkStateMachine(() => new Machine(), SAMPLES), MachineCheckError);
    assertEquals([error.code, error.message.includes(`: ${error.rule}.`)], ["brokenMachine", true]);
    golden(name, NONDETERMINISTIC.includes(name) ? error.rule : stripPaths(error.message).toWellFormed());
  });
}

Deno.test("checkStateMachine() tells restore() the index of the last command that the pages hold", () => {
  class Indexed extends Texts {
    #index = 0;
    override apply(command: Uint8Array, { index }: CommandPlace): Uint8Array {
      super.apply(command);
      const result = encoder.encode(`after ${this.#index}`);
      this.#index = index;
      return result;
    }
    override restore(pages: Iterable<Uint8Array>, lastApplied = 0): void {
      super.restore(pages);
      this.#index = lastApplied;
    }
  }
  checkStateMachine(() => new Indexed(), { ...SAMPLES, histories: 2 });
});

Deno.test("checkStateMachine() lets a machine end the subscription of a slow reader", () => {
  class Impatient extends Texts {
    override subscribe(question: Uint8Array, changed: () => void): Subscription {
      const { next, end } = super.subscribe(question, changed);
      let unread = 0;
      const count = () => void unread++;
      this.subscribers.add(count);
      return {
        get isOver() {
          return unread > 1;
        },
        next() {
          if (unread > 1) return undefined;
          unread = 0;
          return next();
        },
        end,
      };
    }
  }
  checkStateMachine(() => new Impatient(), { ...SAMPLES, histories: 2 });
});

Deno.test("checkStateMachine() leaves the samples as they are, whatever the machine writes into", () => {
  class Wiping extends Texts {
    override apply(command: Uint8Array): Uint8Array {
      return super.apply(command.fill(1));
    }
    override query(question: Uint8Array): Generator<Uint8Array> {
      return super.query(question.fill(1));
    }
  }
  const samples = structuredClone(SAMPLES);
  assertThrows(() => checkStateMachine(() => new Wiping(), samples), MachineCheckError);
  assertEquals(samples, SAMPLES);
});

Deno.test("checkStateMachine() wants samples: without any it would find nothing", () => {
  const { code, fault, message } = assertThrows(
    () => checkStateMachine(() => new Texts(), { ...SAMPLES, commands: [] }),
    MachineCheckError,
  );
  golden("no-commands", message);
  assertEquals([code, fault], ["noSamples", "caller"]);
  golden(
    "no-queries",
    assertThrows(() => checkStateMachine(() => new Texts(), { ...SAMPLES, questions: [] }), MachineCheckError)
      .message,
  );
});

Deno.test("samples that are text, or that the machine does not know, are no samples", () => {
  const commands = ["add a"] as unknown as Uint8Array[];
  golden(
    "string-command",
    assertThrows(() => checkStateMachine(() => new Texts(), { ...SAMPLES, commands }), MachineCheckError)
      .message,
  );
  const ignorant = () =>
    Object.assign(new Texts(), { levelOf: () => Infinity, apply: () => new Uint8Array() });
  golden(
    "unknown-commands",
    assertThrows(() => checkStateMachine(ignorant, SAMPLES), MachineCheckError).message,
  );
});

Deno.test("a class that extends Date keeps its methods in the other world", () => {
  const year = inAnotherWorld(() => {
    class Day extends Date {
      year(): number {
        return this.getUTCFullYear();
      }
    }
    return new Day(0).year();
  });
  assertEquals(year, 1970);
});
