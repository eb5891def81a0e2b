/** `drafty token`, on real files. */
import { assertEquals, assertMatch } from "@std/assert";
import { parseTokenFile } from "../../../../src/auth/mod.ts";
import { main } from "../../../../src/cli/main.ts";
import { DEFAULT_CLUSTER_TOML, loadClusterConfig } from "../../../../src/config/mod.ts";
import { eventually } from "../../../chaos/waiting.ts";
import { assertSpelling, permitted, run, SILENT_IO } from "../../capture.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/token_command.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("read", "write");

/** A test in a folder of its own with the built-in configuration as `cluster.toml`. */
function tokenTest(sentence: string, test: (folder: string, config: string) => Promise<void>): void {
  Deno.test({
    name: named(sentence),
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
  "drafty token add shows the token once, and the files have its hash and its scope",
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

tokenTest("drafty token list and remove know the tokens and their scopes", async (folder, config) => {
  const token = (...words: string[]) => run("token", ...words, "--config", config);
  await token("add", "operator", "--role", "admin");
  await token("add", "shop", "--role", "write", "--prefix", "shop/");
  await token("add", "report", "--role", "read", "--prefix", '["orders",1]');
  await token("add", "plain", "--role", "read", "--native", "--certificate");
  const { out } = await token("list", "--json");
  const found = JSON.parse(out);
  assertSpelling(found);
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
});

tokenTest(
  "drafty token refuses what makes no sense, and files that others can read",
  async (folder, config) => {
    const codeOf = async (...words: string[]) => (await run("token", ...words, "--config", config)).exitCode;
    assertEquals(await codeOf("add", "a"), 2);
    assertEquals(await codeOf("add", "a", "--role", "root"), 2);
    assertEquals(await codeOf("add", "a", "--role", "admin", "--db", "db"), 2);
    assertEquals(await codeOf("add", "a", "--role", "read", "--db", "db", "--prefix", "text"), 2);
    assertEquals(await codeOf("add", "a", "--role", "read", "--prefix", "[oops"), 2);
    assertEquals([...Deno.readDirSync(folder)].map(({ name }) => name), ["cluster.toml"]);
    await codeOf("add", "a", "--role", "read");
    Deno.chmodSync(`${folder}/tokens.toml`, 0o644);
    const { exitCode, err } = await run("token", "list", "--config", config);
    assertEquals(exitCode, 3);
    golden("file-mode", err.replaceAll(folder, "DIR"));
  },
);

Deno.test("a token on a command line is refused, and not repeated", async () => {
  for (const words of [["--token", "drafty_secret"], ["--token=drafty_secret"]]) {
    const { exitCode, out, err } = await run("client", "get", "k", ...words);
    assertEquals([exitCode, out, err.includes("secret")], [2, "", false]);
    assertMatch(err, /DRAFTY_TOKEN/);
  }
});

tokenTest("a token in the place of its name or its file is not printed", async (_folder, config) => {
  const token = (await run("token", "add", "shop", "--role", "write", "--config", config)).out.trim();
  for (const words of [["token", "remove", token], ["client", "get", "k", "--token-file", token]]) {
    const { exitCode, err } = await run(...words, "--config", config);
    assertEquals([exitCode, err.includes(token)], [2, false], err);
    golden(`misplaced-token-in-${words[0]}-command`, err);
  }
});

tokenTest("drafty token add finds the table [access] however it is written", async (folder, config) => {
  const node = '[[nodes]]\nid = 1\nhost = "127.0.0.1"\npeer_port = 1\nclient_port = 2\n';
  for (const [number, table] of ["[access]", "[ access ]\n", '["access"]\n'].entries()) {
    Deno.writeTextFileSync(config, node + table);
    await run("token", "add", `shop${number}`, "--role", "write", "--config", config);
    assertEquals(loadClusterConfig(config).tokensFile, `${folder}/tokens.toml`);
  }
});

async function namesIn(config: string): Promise<string[]> {
  const { out } = await run("token", "list", "--json", "--config", config);
  return (JSON.parse(out) as { name: string }[]).map(({ name }) => name).sort();
}

tokenTest("commands that run side by side lose no token, and bring none back", async (_folder, config) => {
  const token = (...words: string[]) => run("token", ...words, "--config", config);
  const add = (name: string) => token("add", name, "--role", "read");
  await Promise.all([add("a"), add("b")]);
  assertEquals(await namesIn(config), ["a", "b"]);
  await Promise.all([add("c"), token("remove", "a"), add("d")]);
  assertEquals(await namesIn(config), ["b", "c", "d"]);
});

tokenTest("drafty token remove takes no other token with it", async (folder, config) => {
  await run("token", "add", "a", "--role", "read", "--config", config);
  const text = 'tokens = [{ name = "a", role = "read" }, { name = "b", role = "admin" }]\n';
  Deno.writeTextFileSync(`${folder}/tokens.toml`, text);
  for (const name of ["a", "b"]) {
    const { exitCode, err } = await run("token", "remove", name, "--config", config);
    assertEquals([exitCode, await namesIn(config)], [3, ["a", "b"]]);
    golden(`inline-table-${name}`, err.replaceAll(folder, "DIR"));
  }
});

tokenTest("drafty token changes the file that a link leads to", async (folder, config) => {
  await run("token", "add", "a", "--role", "read", "--config", config);
  Deno.renameSync(`${folder}/tokens.toml`, `${folder}/shared.toml`);
  Deno.symlinkSync("shared.toml", `${folder}/tokens.toml`);
  await run("token", "remove", "a", "--config", config);
  assertEquals(parseTokenFile(Deno.readTextFileSync(`${folder}/shared.toml`), "t"), []);
});

tokenTest(
  "commands wait for each other if one comes through a link in another folder",
  async (folder, config) => {
    const add = (name: string, path: string) => run("token", "add", name, "--role", "read", "--config", path);
    await add("a", config);
    const other = `${folder}/other/cluster.toml`;
    Deno.mkdirSync(`${folder}/other`);
    Deno.writeTextFileSync(other, DEFAULT_CLUSTER_TOML);
    Deno.symlinkSync("../tokens.toml", `${folder}/other/tokens.toml`);
    await Promise.all([add("b", other), add("c", config)]);
    assertEquals(await namesIn(config), ["a", "b", "c"]);
  },
);

tokenTest("a command that has to wait for the folder says so, and then goes on", async (folder, config) => {
  await run("token", "add", "a", "--role", "read", "--config", config);
  using holder = Deno.openSync(folder);
  holder.lockSync(false);
  let told = "";
  const io = { ...SILENT_IO, err: (text: string) => told += text };
  const removing = main(["token", "remove", "a", "--config", config], io);
  try {
    await eventually("a word about the lock", 20_000, () => told !== "");
    assertEquals(await namesIn(config), ["a"]);
  } finally {
    holder.unlockSync();
    await removing;
  }
  golden("directory-locked", told.replaceAll(Deno.realPathSync(folder), "DIR"));
  assertEquals([await removing, await namesIn(config)], [0, []]);
});

tokenTest(
  "drafty token rotate keeps the name and rights, and the old token until --retire",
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
