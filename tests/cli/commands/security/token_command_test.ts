/** Tests `drafty token` on real files. */
import { assertEquals, assertMatch } from "@std/assert";
import { getCredentialId, parseTokenFile, parseTombstones } from "../../../../src/auth/mod.ts";
import { main } from "../../../../src/cli/main.ts";
import { DEFAULT_CLUSTER_TOML, loadClusterConfig } from "../../../../src/config/mod.ts";
import { eventually } from "../../../support/waiting.ts";
import { assertSnakeCase, permitted, run, SILENT_IO } from "../../../support/cli/capture.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/token_command.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("read", "write");

/** Runs a test in a temporary directory that contains the default `cluster.toml`. */
function tokenTest(name: string, test: (folder: string, config: string) => Promise<void>): void {
  Deno.test({
    name: named(name),
    ignore: !isAllowed,
    async fn() {
      const folder = Deno.makeTempDirSync({ prefix: "drafty-token-" });
      try {
        Deno.writeTextFileSync(`${folder}/cluster.toml`, DEFAULT_CLUSTER_TOML);
        await test(folder, `${folder}/cluster.toml`);
      } finally {
        Deno.removeSync(folder, { recursive: true });
      }
    },
  });
}

tokenTest(
  "drafty token add prints the token once and stores only its hash",
  async (folder, config) => {
    const { exitCode, out, err } = await run("token", "add", "shop", "--role", "write", "--config", config);
    assertEquals(exitCode, 0);
    golden("first-token", err.replaceAll(folder, "DIR"));
    assertMatch(out, /^drafty_[\w-]{43}\n$/);
    const path = `${folder}/tokens.toml`;
    assertEquals(loadClusterConfig(config).tokensFile, path);
    assertEquals((Deno.statSync(path).mode ?? 0) & 0o777, 0o600);
    const text = Deno.readTextFileSync(path);
    assertEquals(text.includes(out.trim()), false);
    const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(out.trim())));
    assertEquals(parseTokenFile(text, path)[0]?.tokenHash, hash);

    const again = await run("token", "add", "shop", "--role", "read", "--config", config);
    assertEquals([again.exitCode, again.out, Deno.readTextFileSync(path)], [1, "", text]);
  },
);

tokenTest(
  "drafty token list shows scopes, and remove preserves the other entries",
  async (folder, config) => {
    const token = (...words: string[]) => run("token", ...words, "--config", config);
    await token("add", "operator", "--role", "admin");
    await token("add", "shop", "--role", "write", "--prefix", "shop/");
    await token("add", "report", "--role", "read", "--prefix", '["orders",1]');
    await token("add", "plain", "--role", "read", "--native", "--certificate");
    const { out } = await token("list", "--json");
    const found = JSON.parse(out);
    assertSnakeCase(found);
    assertEquals(found, [
      { name: "operator", role: "admin", scopes: null, has_token: true },
      { name: "shop", role: "write", scopes: [{ database: null, prefix: "shop/" }], has_token: true },
      {
        name: "report",
        role: "read",
        scopes: [{ database: "default", prefix: ["orders", 1] }],
        has_token: true,
      },
      { name: "plain", role: "read", scopes: [{ database: null, prefix: null }], has_token: false },
    ]);
    golden("list", (await token("list")).out);

    const path = `${folder}/tokens.toml`;
    Deno.writeTextFileSync(
      path,
      Deno.readTextFileSync(path).replace(/(?=\[\[tokens\]\]\nname = "report")/, "# for Ada\n"),
    );
    assertEquals((await token("remove", "shop")).exitCode, 0);
    assertMatch(Deno.readTextFileSync(path), /# for Ada\n\[\[tokens\]\]\nname = "report"/);
    const left = JSON.parse((await token("list", "--json")).out) as { name: string }[];
    assertEquals(left.map(({ name }) => name), ["operator", "report", "plain"]);
    const { exitCode, err } = await token("remove", "shop");
    assertEquals(exitCode, 1);
    golden("unknown-name", err);
  },
);

tokenTest(
  "drafty token rejects invalid arguments and a world-readable token file",
  async (folder, config) => {
    const runForExitCode = async (...words: string[]) =>
      (await run("token", ...words, "--config", config)).exitCode;
    assertEquals(await runForExitCode("add", "a"), 2);
    assertEquals(await runForExitCode("add", "a", "--role", "root"), 2);
    for (const role of ["admin", "monitor"]) {
      assertEquals(await runForExitCode("add", "a", "--role", role, "--db", "db"), 2);
    }
    assertEquals(await runForExitCode("add", "a", "--role", "read", "--db", "db", "--prefix", "[text"), 2);
    assertEquals(await runForExitCode("add", "a", "--role", "read", "--prefix", "[oops"), 2);
    assertEquals(await runForExitCode("add", "a", "--role", "read", "--prefix", "[9007199254740993]"), 2);
    assertEquals([...Deno.readDirSync(folder)].map(({ name }) => name), ["cluster.toml"]);
    assertEquals(await runForExitCode("add", "a", "--role", "read", "--db", "db", "--prefix", "docs/"), 0);
    Deno.chmodSync(`${folder}/tokens.toml`, 0o644);
    const { exitCode, err } = await run("token", "list", "--config", config);
    assertEquals(exitCode, 3);
    golden("file-mode", err.replaceAll(folder, "DIR"));
  },
);

Deno.test("a token on the command line is rejected without being echoed", async () => {
  for (const words of [["--token", "drafty_secret"], ["--token=drafty_secret"]]) {
    const { exitCode, out, err } = await run("client", "get", "k", ...words);
    assertEquals([exitCode, out, err.includes("secret")], [2, "", false]);
    assertMatch(err, /DRAFTY_TOKEN/);
  }
});

tokenTest("a token passed as a name or path is not echoed", async (_folder, config) => {
  const token = (await run("token", "add", "shop", "--role", "write", "--config", config)).out.trim();
  for (const words of [["token", "remove", token], ["client", "get", "k", "--token-file", token]]) {
    const { exitCode, err } = await run(...words, "--config", config);
    assertEquals([exitCode, err.includes(token)], [2, false], err);
    golden(`misplaced-token-in-${words[0]}-command`, err);
  }
});

tokenTest("drafty token add recognizes every spelling of the [access] table", async (folder, config) => {
  const node = '[[nodes]]\nid = 1\nhost = "127.0.0.1"\npeer_port = 1\nclient_port = 2\n';
  for (const [number, table] of ["[access]", "[ access ]\n", '["access"]\n'].entries()) {
    Deno.writeTextFileSync(config, node + table);
    await run("token", "add", `shop${number}`, "--role", "write", "--config", config);
    assertEquals(loadClusterConfig(config).tokensFile, `${folder}/tokens.toml`);
  }
});

async function listNames(config: string): Promise<string[]> {
  const { out } = await run("token", "list", "--json", "--config", config);
  return (JSON.parse(out) as { name: string }[]).map(({ name }) => name).sort();
}

tokenTest("concurrent commands neither lose nor resurrect tokens", async (_folder, config) => {
  const token = (...words: string[]) => run("token", ...words, "--config", config);
  const add = (name: string) => token("add", name, "--role", "read");
  await Promise.all([add("a"), add("b")]);
  assertEquals(await listNames(config), ["a", "b"]);
  await Promise.all([add("c"), token("remove", "a"), add("d")]);
  assertEquals(await listNames(config), ["b", "c", "d"]);
});

tokenTest("drafty token remove never removes other tokens from an inline table", async (folder, config) => {
  await run("token", "add", "a", "--role", "read", "--config", config);
  const text = 'tokens = [{ name = "a", role = "read" }, { name = "b", role = "admin" }]\n';
  Deno.writeTextFileSync(`${folder}/tokens.toml`, text);
  for (const name of ["a", "b"]) {
    const { exitCode, err } = await run("token", "remove", name, "--config", config);
    assertEquals([exitCode, await listNames(config)], [3, ["a", "b"]]);
    golden(`inline-table-${name}`, err.replaceAll(folder, "DIR"));
  }
});

tokenTest("drafty token updates the target of a symlink", async (folder, config) => {
  await run("token", "add", "a", "--role", "read", "--config", config);
  Deno.renameSync(`${folder}/tokens.toml`, `${folder}/shared.toml`);
  Deno.symlinkSync("shared.toml", `${folder}/tokens.toml`);
  await run("token", "remove", "a", "--config", config);
  assertEquals(parseTokenFile(Deno.readTextFileSync(`${folder}/shared.toml`), "t"), []);
});

tokenTest(
  "commands are serialized even through a symlink in another directory",
  async (folder, config) => {
    const add = (name: string, path: string) => run("token", "add", name, "--role", "read", "--config", path);
    await add("a", config);
    const other = `${folder}/other/cluster.toml`;
    Deno.mkdirSync(`${folder}/other`);
    Deno.writeTextFileSync(other, DEFAULT_CLUSTER_TOML);
    Deno.symlinkSync("../tokens.toml", `${folder}/other/tokens.toml`);
    await Promise.all([add("b", other), add("c", config)]);
    assertEquals(await listNames(config), ["a", "b", "c"]);
  },
);

tokenTest(
  "a command reports that it is waiting for the directory lock, then proceeds",
  async (folder, config) => {
    await run("token", "add", "a", "--role", "read", "--config", config);
    using holder = Deno.openSync(folder);
    holder.lockSync(false);
    let stderr = "";
    const io = { ...SILENT_IO, err: (text: string) => stderr += text };
    const removing = main(["token", "remove", "a", "--config", config], io);
    try {
      await eventually("the waiting message", 20_000, () => stderr !== "");
      assertEquals(await listNames(config), ["a"]);
    } finally {
      holder.unlockSync();
      await removing;
    }
    golden("directory-locked", stderr.replaceAll(Deno.realPathSync(folder), "DIR"));
    assertEquals([await removing, await listNames(config)], [0, []]);
  },
);

tokenTest(
  "drafty token rotate keeps the name and permissions, and the old token until --retire",
  async (folder, config) => {
    const token = (...words: string[]) => run("token", ...words, "--config", config);
    const grants = () => parseTokenFile(Deno.readTextFileSync(`${folder}/tokens.toml`), "tokens.toml");
    await token("add", "shop", "--role", "write", "--prefix", "shop/");
    await token("add", "backup", "--role", "read", "--certificate");
    const [shop, backup] = grants();
    assertEquals((await token("rotate", "shop", "--retire")).exitCode, 1);
    assertEquals((await token("rotate", "backup")).exitCode, 1);
    assertEquals((await token("rotate", "shop", "--role", "read")).exitCode, 2);
    assertEquals((await token("remove", "shop", "--retire")).exitCode, 2);

    const secret = new TextEncoder().encode((await token("rotate", "shop")).out.trim());
    const rotated = { ...shop, tokenHash: new Uint8Array(await crypto.subtle.digest("SHA-256", secret)) };
    assertEquals<unknown>(grants(), [shop, backup, rotated]);
    const listed: { previous?: true }[] = JSON.parse((await token("list", "--json")).out);
    assertEquals(listed.map(({ previous }) => previous), [true, undefined, undefined]);
    await token("rotate", "shop", "--retire");
    assertEquals<unknown>(grants(), [backup, rotated]);

    await token("rotate", "shop");
    await token("remove", "shop");
    assertEquals(grants(), [backup]);
  },
);

tokenTest("--expires applies to the new token and --overlap to the previous ones", async (_, config) => {
  const token = (...words: string[]) => run("token", ...words, "--config", config);
  const daysLeft = async () =>
    JSON.parse((await token("list", "--json")).out).map(({ expires }: { expires?: string }) =>
      expires && Math.round((Date.parse(expires) - Date.now()) / 86_400_000)
    );
  await token("add", "shop", "--role", "write", "--expires", "90d");
  await token("add", "other", "--role", "read");
  assertEquals(await daysLeft(), [90, undefined]);
  assertEquals((await token("rotate", "shop")).exitCode, 2);
  await token("rotate", "shop", "--expires", "30d", "--overlap", "2d");
  assertEquals(await daysLeft(), [2, undefined, 30]);
  await token("rotate", "shop", "--expires", "never", "--overlap", "5d");
  assertEquals(await daysLeft(), [2, undefined, 5, undefined]);
});

tokenTest(
  "what is removed or rotated out leaves a tombstone, and its name can be added again",
  async (folder, config) => {
    const token = (...words: string[]) => run("token", ...words, "--config", config);
    const read = () => Deno.readTextFileSync(`${folder}/tokens.toml`);
    const listIds = () => parseTokenFile(read(), "tokens.toml").map(getCredentialId);
    const listRevoked = () =>
      parseTombstones(read()).filter(({ fromMs }) => fromMs === 0).map((each) => each.credentialId);
    const seen: string[] = [];
    for (const kind of [["--certificate"], [], ["--certificate"], ["--certificate"]]) {
      await token("add", 'a "b"', "--role", "read", ...kind);
      seen.unshift(...listIds());
      await token("remove", 'a "b"');
      assertEquals([listIds(), listRevoked(), new Set(seen).size], [[], seen, seen.length]);
    }

    await token("add", "shop", "--role", "write");
    await token("rotate", "shop", "--overlap", "1h");
    const [previous] = parseTokenFile(read(), "tokens.toml");
    const [previousId = "", newId] = listIds();
    assertEquals(parseTombstones(read())[0], { credentialId: previousId, fromMs: previous?.expiresAtMs });
    await token("rotate", "shop", "--retire");
    assertEquals([listIds(), listRevoked()], [[newId], [previousId, ...seen]]);
  },
);

tokenTest("drafty token add grants each --prefix", async (_folder, config) => {
  const token = (...words: string[]) => run("token", ...words, "--json", "--config", config);
  const added = await token("add", "app", "--role", "write", "--prefix", "cron/", "--prefix", '["a,b"]');
  const scopes = [{ database: null, prefix: "cron/" }, { database: "default", prefix: ["a,b"] }];
  assertEquals(
    [JSON.parse(added.out).scopes, JSON.parse((await token("list")).out)[0].scopes],
    [[{ prefix: "cron/" }, scopes[1]], scopes],
  );
});
