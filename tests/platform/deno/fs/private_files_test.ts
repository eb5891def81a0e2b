import { assertEquals } from "@std/assert";
import { tokenText } from "../../../../src/auth/mod.ts";
import { followFiles } from "../../../../src/platform/deno/fs/private_files.ts";
import { followedAccess } from "../../../../src/platform/deno/token_access.ts";
import { testOnLoopback, until } from "../../../node/loopback.ts";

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

testOnLoopback("a token that is taken back while the node starts does not count", async () => {
  using stack = new DisposableStack();
  const tokensFile = stack.adopt(Deno.makeTempFileSync({ prefix: "drafty-" }), Deno.removeSync);
  const grantOnly = (name: string) =>
    Deno.writeTextFileSync(
      tokensFile,
      tokenText({ name, role: "read", tokenHash: undefined, scope: undefined }),
    );
  grantOnly("old");
  const starting = followedAccess({ tokensFile }, () => {});
  grantOnly("newer");
  const { access, stop } = await starting;
  stack.defer(stop);
  assertEquals(access.grants?.map(({ name }) => name), ["newer"]);
});
