/** The conformance check finds oversized results although all samples are short. */
import { assertStringIncludes, assertThrows } from "@std/assert";
import { hashBytes, type StateMachine } from "../../../src/state_machine/mod.ts";
import { checkStateMachine, ConformanceError } from "../../../src/testing/conformance/mod.ts";
import { bytes } from "../../support/kv/commands.ts";
import { decoder } from "./texts_machine.ts";
import { slowTest } from "../../support/slow.ts";

type Take = (jobs: string[]) => string | undefined;

/** The bytes that a push and a pop start with. */
const FIRST_BYTES = bytes("{p");

function checkQueue(take: Take, maxJobLength: number): void {
  const create = (): StateMachine => {
    let jobs: string[] = [];
    const serialize = () => bytes(JSON.stringify(jobs));
    return {
      name: "queue",
      get sizeBytes() {
        return serialize().length;
      },
      get digest() {
        return hashBytes(serialize());
      },
      apply(command) {
        // Decoding the check's large, random commands would take most of the time.
        if (!FIRST_BYTES.includes(command[0] ?? 0)) return bytes("");
        const text = decoder.decode(command);
        const job = /^\{"push":"(\w+)"\}$/.exec(text)?.[1];
        if (job !== undefined && job.length <= maxJobLength) jobs.push(job);
        return bytes(text === "pop" ? take(jobs) ?? "" : "");
      },
      query: () => [serialize()],
      snapshot: () => [serialize()],
      restore([page]) {
        jobs = page === undefined ? [] : JSON.parse(decoder.decode(page));
      },
    };
  };
  const commands = ['{"push":"a"}', '{"push":"b"}', "pop"].map(bytes);
  checkStateMachine(create, { commands, queries: [bytes("")], sequences: 1 });
}

const OVERSIZED: readonly (readonly [string, Take, number])[] = [
  ["a queue", (jobs) => jobs.shift(), Infinity],
  ["a stack", (jobs) => jobs.pop(), Infinity],
  ["a batch of small jobs", (jobs) => jobs.splice(0).join(), 1],
];

for (const [name, take, maxJobLength] of OVERSIZED) {
  slowTest(`checkStateMachine() finds the oversized result of ${name}`, () => {
    const error = assertThrows(() => checkQueue(take, maxJobLength), ConformanceError);
    assertStringIncludes(error.rule ?? "", "1024");
  });
}

slowTest("checkStateMachine() accepts a queue that limits the size of its jobs", () => {
  checkQueue((jobs) => jobs.shift(), 1_024);
});
