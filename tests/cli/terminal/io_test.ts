import { fileURLToPath } from "node:url";
import { assertEquals } from "@std/assert";
import { writeAllSync } from "../../../src/cli/terminal/io.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { TEXTS } from "../long_output.ts";

Deno.test("writeAllSync() retries short writes and EAGAIN", () => {
  const written: number[] = [];
  let tries = 0;
  const stream = {
    writeSync(bytes: Uint8Array): number {
      if (++tries % 3 !== 0) {
        throw new Deno.errors.WouldBlock("Resource temporarily unavailable (os error 11)");
      }
      written.push(...bytes.subarray(0, 4));
      return Math.min(4, bytes.length);
    },
  };
  const bytes = Uint8Array.from({ length: 10 }, (_, at) => at);
  writeAllSync(stream, bytes);
  assertEquals(written, [...bytes]);
});

testOnProcesses(
  "output to a slow non-blocking pipe is not duplicated",
  async () => {
    const expected = TEXTS.join("");
    await using child = new Deno.Command(Deno.execPath(), {
      args: ["run", "--allow-all", fileURLToPath(new URL("../long_output.ts", import.meta.url))],
      stdout: "piped",
    }).spawn();
    let printed = "";
    for await (const chunk of child.stdout) {
      printed += new TextDecoder().decode(chunk);
      if (printed.length > expected.length) break;
      await new Promise((resolve) => setTimeout(resolve, 30));
    }
    assertEquals([printed.length, printed === expected], [expected.length, true]);
  },
);
