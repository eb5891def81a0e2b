import { assertEquals } from "@std/assert";
import { formatTokenTable } from "../../../src/auth/mod.ts";
import { watchFiles } from "../../../src/platform/fs/private_files.ts";
import { watchAccessPolicy } from "../../../src/platform/token_access.ts";
import { testOnLoopback, until } from "../../support/loopback.ts";

testOnLoopback(
  "a failed reload is retried, and its error is reported once",
  async () => {
    using stack = new DisposableStack();
    const path = stack.adopt(Deno.makeTempFileSync({ prefix: "drafty-" }), Deno.removeSync);
    const errors: string[] = [];
    let tries = 0;
    const use = () => {
      const error = new Error("Too many open files");
      if (++tries === 1) throw error;
      if (tries === 2) return Promise.reject(error);
    };
    stack.defer(watchFiles([path], use, (reason) => errors.push(reason), 5));
    Deno.writeTextFileSync(path, "other tokens");
    await until(() => tries === 3, "the third attempt");
    assertEquals(errors, ["Too many open files"]);
  },
);

testOnLoopback("a token revoked during startup is not loaded", async () => {
  using stack = new DisposableStack();
  const tokensFile = stack.adopt(Deno.makeTempFileSync({ prefix: "drafty-" }), Deno.removeSync);
  const grantOnly = (name: string) =>
    Deno.writeTextFileSync(
      tokensFile,
      formatTokenTable({ name, role: "read", tokenHash: undefined, scope: undefined }),
    );
  grantOnly("old");
  const starting = watchAccessPolicy({ tokensFile }, () => {});
  grantOnly("newer");
  const { access, stop } = await starting;
  stack.defer(stop);
  assertEquals(access.grants?.map(({ name }) => name), ["newer"]);
});
