import { assertEquals } from "@std/assert";
import { followFiles } from "../../../src/platform/deno/private_files.ts";
import { testOnLoopback, until } from "../../node/loopback.ts";

testOnLoopback(
  "a changed file that cannot be used is tried again, and its trouble is told once",
  async () => {
    using stack = new DisposableStack();
    const path = stack.adopt(Deno.makeTempFileSync({ prefix: "drafty-" }), Deno.removeSync);
    const told: string[] = [];
    let tries = 0;
    const use = () => {
      if (++tries < 3) throw new Error("Too many open files");
    };
    stack.defer(followFiles([path], use, (why) => told.push(why), 5));
    Deno.writeTextFileSync(path, "other tokens");
    await until(() => tries === 3, "it was tried three times");
    assertEquals(told, ["Too many open files"]);
  },
);
