/** The conformance check accepts correct state machines and names the rule that a broken one violates. */
import { assertEquals, assertThrows } from "@std/assert";
import { crc32 } from "node:zlib";
import { Counter } from "../../../examples/counter/counter.ts";
import { registerNativeCrc32 } from "../../../packraft/mod.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import {
  type CommandContext,
  type Subscription,
  UndecodableEntryError,
} from "../../../src/state_machine/mod.ts";
import { checkStateMachine, ConformanceError } from "../../../src/testing/conformance/mod.ts";
import { withAlteredEnvironment } from "../../../src/testing/conformance/altered_environment.ts";
import { bytes } from "../../support/kv/commands.ts";
import {
  atomic,
  encodeStoreCommand,
  encodeStoreQuery,
  mutation,
  range,
} from "../../support/kv/store_commands.ts";
import { BROKEN } from "./broken_machines.ts";
import { encoder, Texts } from "./texts_machine.ts";
import { slowTest } from "../../support/slow.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/machine_check.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

// The check hashes every command, and some have megabytes.
registerNativeCrc32(crc32);

const SAMPLES = {
  commands: ["apple", "pear", "apricot", "plum"].map((text) => encoder.encode(text)),
  queries: ["", "a"].map((text) => encoder.encode(text)),
};

const stripPaths = (message: string) => message.replace(/[\w.]*?(\w+) \(file:.*?:\d+:\d+\)/g, "$1 (FILE)");

slowTest("checkStateMachine() accepts a conforming state machine", () => {
  checkStateMachine(() => new Texts(), SAMPLES);
});

slowTest("checkStateMachine() suggests subscriptionQueries if subscribe() rejects the query samples", () => {
  class Topics extends Texts {
    override subscribe(query: Uint8Array, changed: () => void): Subscription {
      if (query[0] !== 0x23) throw new Error("no such topic");
      return super.subscribe(query.subarray(1), changed);
    }
  }
  golden(
    "missing-watch-samples",
    stripPaths(assertThrows(() => checkStateMachine(() => new Topics(), SAMPLES), ConformanceError).message),
  );
  checkStateMachine(() => new Topics(), { ...SAMPLES, subscriptionQueries: [encoder.encode("#a")] });
});

slowTest("the key-value store conforms, including with large snapshot pages", () => {
  const put = (key: string, value: Uint8Array) => {
    const length = [0x80 | value.length & 0x7f, 0x80 | value.length >>> 7 & 0x7f, value.length >>> 14];
    return Uint8Array.of(key.length, ...encoder.encode(key), ...length, ...value);
  };
  const long = new Uint8Array(40_000).fill(7);
  // The kit applies commands that a leader would not log. On those, the store stops its node on purpose.
  class Lenient extends KeyValueMachine {
    override apply(command: Uint8Array, context: CommandContext): Uint8Array {
      try {
        return super.apply(command, context);
      } catch (error) {
        if (error instanceof UndecodableEntryError) return new Uint8Array();
        throw error;
      }
    }
  }
  checkStateMachine(() => new Lenient(), {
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
      atomic([mutation("set", "h", "1", { expiresAtMs: 50_000 })], { database: "other" }),
      encodeStoreCommand("grantLease", { ttlMs: 300 }),
      // Lease 31 is the log index that the check assigns to the grant.
      atomic([mutation("set", "i", "1", { lease: 31 }), mutation("setVersionstamped", "j")], {
        database: "other",
      }),
      encodeStoreCommand("renewLease", { lease: 31 }),
      encodeStoreCommand("revokeLease", { lease: 31 }),
      encodeStoreCommand("dropDatabase", { database: "other" }),
      encodeStoreCommand("deleteRange", { database: "", from: bytes("c"), before: bytes("d") }),
    ],
    queries: [
      Uint8Array.of(1, 97),
      Uint8Array.of(0, 1),
      encodeStoreQuery("databases", {}),
      encodeStoreQuery("read", { database: "", ranges: [range(), range({ reverse: true, limit: 2 })] }),
      encodeStoreQuery("read", {
        database: "other",
        ranges: [range({ select: "keys" }), range({ select: "count" })],
      }),
    ],
    subscriptionQueries: [
      encodeStoreQuery("watch", {
        database: "",
        keys: [bytes("a"), bytes("g")],
        ranges: [],
        afterVersion: 0,
      }),
      encodeStoreQuery("watch", { database: "other", keys: [], ranges: [], afterVersion: 0 }),
    ],
    sequences: 5,
  });
});

slowTest("the example counter's digest distinguishes sums that differ only above 32 bits", () => {
  const commands = [1, 2 ** 32, -(2 ** 33)].map((step) => encoder.encode(`${step}`));
  checkStateMachine(() => new Counter(), { commands, queries: [new Uint8Array()], sequences: 1 });
});

/** These always break the same rule, but not always at the same command. */
const NONDETERMINISTIC = ["reads-clock", "calls-date", "uses-randomness", "uses-temporal"];

for (const [name, what, Machine] of BROKEN) {
  slowTest(`checkStateMachine() rejects a state machine that ${what}`, () => {
    const error = assertThrows(() => checkStateMachine(() => new Machine(), SAMPLES), ConformanceError);
    assertEquals([error.code, error.message.includes(`: ${error.rule}.`)], ["brokenMachine", true]);
    golden(name, NONDETERMINISTIC.includes(name) ? error.rule : stripPaths(error.message).toWellFormed());
  });
}

slowTest("checkStateMachine() passes the snapshot's last applied index to restore()", () => {
  class Indexed extends Texts {
    #index = 0;
    override apply(command: Uint8Array, { index }: CommandContext): Uint8Array {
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
  checkStateMachine(() => new Indexed(), { ...SAMPLES, sequences: 2 });
});

slowTest("checkStateMachine() allows closing a slow reader's subscription", () => {
  class Impatient extends Texts {
    override subscribe(query: Uint8Array, changed: () => void): Subscription {
      const { next, close } = super.subscribe(query, changed);
      let pending = 0;
      const count = () => void pending++;
      this.subscribers.add(count);
      return {
        get done() {
          return pending > 1;
        },
        next() {
          if (pending > 1) return undefined;
          pending = 0;
          return next();
        },
        close,
      };
    }
  }
  checkStateMachine(() => new Impatient(), { ...SAMPLES, sequences: 2 });
});

Deno.test("checkStateMachine() protects the samples from modification", () => {
  class Wiping extends Texts {
    override apply(command: Uint8Array): Uint8Array {
      return super.apply(command.fill(1));
    }
    override query(query: Uint8Array): Generator<Uint8Array> {
      return super.query(query.fill(1));
    }
  }
  const samples = structuredClone(SAMPLES);
  assertThrows(() => checkStateMachine(() => new Wiping(), samples), ConformanceError);
  assertEquals(samples, SAMPLES);
});

Deno.test("checkStateMachine() requires sample commands and queries", () => {
  const { code, fault, message } = assertThrows(
    () => checkStateMachine(() => new Texts(), { ...SAMPLES, commands: [] }),
    ConformanceError,
  );
  golden("no-commands", message);
  assertEquals([code, fault], ["noSamples", "caller"]);
  golden(
    "no-queries",
    assertThrows(() => checkStateMachine(() => new Texts(), { ...SAMPLES, queries: [] }), ConformanceError)
      .message,
  );
});

slowTest("checkStateMachine() rejects samples that are strings or unknown to the state machine", () => {
  const commands = ["add a"] as unknown as Uint8Array[];
  golden(
    "string-command",
    assertThrows(() => checkStateMachine(() => new Texts(), { ...SAMPLES, commands }), ConformanceError)
      .message,
  );
  const ignorant = () =>
    Object.assign(new Texts(), { requiredLevel: () => Infinity, apply: () => new Uint8Array() });
  golden(
    "unknown-commands",
    assertThrows(() => checkStateMachine(ignorant, SAMPLES), ConformanceError).message,
  );
});

Deno.test("a Date subclass keeps its methods in the altered environment", () => {
  const year = withAlteredEnvironment(() => {
    class Day extends Date {
      year(): number {
        return this.getUTCFullYear();
      }
    }
    return new Day(0).year();
  });
  assertEquals(year, 1970);
});
