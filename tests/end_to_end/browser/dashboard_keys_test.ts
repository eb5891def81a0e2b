/** The dashboard writes the key, the value and the expiry that the operator meant, and loses no typed text. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Page } from "playwright-core";
import { MAX_VALUE_BYTES } from "../../../packraft/mod.ts";
import { type Client, connect, encodeV8 } from "../../../src/client/mod.ts";
import { ApiCluster, TOKENS } from "../../support/api/api_cluster.ts";
import { writeTokens } from "../../support/api/token_files.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { browserTest, checkScreens, isInView } from "./browser.ts";
import {
  confirm,
  follow,
  loseNextResponse,
  openDashboard,
  press,
  signIn,
  waitForText,
} from "./dashboard_page.ts";

/** Registers a test that starts in the key browser of a single node, signed in as admin. */
function keysTest(
  name: string,
  run: (page: Page, client: Client, cluster: ApiCluster) => Promise<void>,
): void {
  browserTest(name, async (browser) => {
    await using cluster = await ApiCluster.start();
    await using client = await connect({ servers: cluster.servers, token: "admin-token", timeoutMs: 20_000 });
    const page = await openDashboard(browser, cluster);
    await signIn(page, "admin-token");
    await follow(page, "Keys");
    await run(page, client, cluster);
  });
}

const open = (page: Page, query: string) =>
  page.evaluate(`location.hash = ${JSON.stringify(`#/keys?${query}`)}`);
const waitForAlert = (page: Page, text: string | RegExp) =>
  page.getByRole("dialog").getByRole("alert").filter({ hasText: text }).waitFor();

/** Opens the editor once the page shows the key's latest version. */
async function edit(page: Page, client: Client, key: string, text: string): Promise<void> {
  await waitForText(page, "Selected key", `${(await client.get(key))?.version}`);
  await press(page, "Edit");
  await page.locator("textarea").fill(text);
}

keysTest(
  "a deleted key is found and restored, although its value is older than the history",
  async (page, client, cluster) => {
    const etcd = client.database("etcd");
    for (const key of ["app/config", "a", "b", "c"]) await etcd.put(key, "original");
    await cluster.json("POST /v3/kv/compaction", { json: { revision: (await etcd.get("b"))?.modRevision } });
    await etcd.put("app/config", "newer");
    await etcd.delete("app/config");
    await open(page, "db=etcd&prefix=app/&search=config");
    await page.getByRole("link", { name: "Open the history of app/config" }).waitFor();
    await checkScreens(page, "deleted-key-search");
    await follow(page, "Open the history");
    await follow(page, "original");
    await page.locator("pre").getByText("original").waitFor();
    assertMatch(await page.locator(".history").innerText(), /deleted\s+latest[^]*newer[^]*original/);
    assertMatch(await page.locator(".history [aria-current=true]").innerText(), /original/);
    await checkScreens(page, "past-revision");
    await page.getByRole("searchbox").fill("typed");
    const revision = Number((await etcd.history.status())?.compactedRevision);
    await cluster.json("POST /v3/kv/compaction", { json: { revision: revision + 1 } });
    await page.getByText(`viewing revision ${revision + 1},`).waitFor();
    assertEquals(await page.getByRole("searchbox").inputValue(), "typed");
    await press(page, "Restore this value");
    await confirm(page, "Restore");
    assertEquals((await etcd.get("app/config"))?.text, "original");

    const lease = await client.lease({ ttlMs: 600_000 });
    await etcd.put("app/config", "leased", { lease });
    await waitForText(page, "Selected key", "with lease");
    await follow(page, "newer");
    await press(page, "Restore this value");
    await checkScreens(page, "restore");
    await confirm(page, "Restore");
    const restored = await etcd.get("app/config");
    assertEquals([restored?.text, restored?.leaseId], ["newer", lease.id]);
  },
);

keysTest("an edit keeps the key's lease or expiry, unless the operator changes it", async (page, client) => {
  const lease = await client.lease({ ttlMs: 600_000 });
  await client.put("key", "1st", { lease });
  await open(page, "key=key");
  await edit(page, client, "key", "2nd");
  await checkScreens(page, "edit-leased");
  await confirm(page, "Save");
  assertEquals([(await client.get("key"))?.text, (await client.get("key"))?.leaseId], ["2nd", lease.id]);
  await edit(page, client, "key", "3rd");
  await page.getByLabel("Detach").check();
  await confirm(page, "Save");
  assertEquals((await client.get("key"))?.leaseId, undefined);

  await client.put("key", "4th", { ttlMs: 600_000 });
  await edit(page, client, "key", "5th");
  const beforeMs = (await client.get("key"))?.ttlMs ?? 0;
  await confirm(page, "Save");
  assert(((await client.get("key"))?.ttlMs ?? Infinity) <= beforeMs);

  await edit(page, client, "key", "6th");
  await client.touch("key", { ttlMs: 36_000_000 });
  await press(page, "Save");
  await waitForAlert(page, "Expires: within 10 h");
  await confirm(page, "Overwrite");
  assert(((await client.get("key"))?.ttlMs ?? 0) > 600_000);

  await edit(page, client, "key", "7th");
  await page.getByLabel("TTL").fill("");
  await confirm(page, "Save");
  assertEquals([(await client.get("key"))?.text, (await client.get("key"))?.ttlMs], ["7th", undefined]);
});

keysTest("a value that JSON would change can only get a new expiry", async (page, client) => {
  const [shop, data] = [client.database("shop"), { name: "ada", cc: undefined, balance: -0 }];
  await shop.put("key", data);
  await open(page, `db=shop&key=${encodeURIComponent('["key"]')}`);
  await edit(page, shop, "key", '{"name":"bob","balance":0}');
  await press(page, "Save");
  await waitForAlert(page, "saving it as JSON would change");
  await checkScreens(page, "edit-lossy");
  await page.locator("textarea").fill(JSON.stringify(data, null, 2));
  await page.getByLabel("TTL").fill("600");
  await confirm(page, "Save");
  const saved = await shop.get("key");
  assertEquals([saved?.value, saved?.ttlMs !== undefined], [encodeV8(data), true]);
});

keysTest("a key that vanishes during an edit gets the expiry that it last had", async (page, client) => {
  const expiresAt = new Date("2100-01-01T00:00:00Z");
  await client.put("key", "1st", { ttlMs: 600_000 });
  await open(page, "key=key");
  await edit(page, client, "key", "mine");
  await client.put("key", "2nd", { expiresAt });
  await press(page, "Save");
  await waitForAlert(page, "2nd");
  await client.delete("key");
  await press(page, "Overwrite");
  await page.getByText("created again and expires at 2100").waitFor();
  await confirm(page, "Overwrite");
  assertEquals((await client.get("key"))?.expiresAt, expiresAt);
});

keysTest(
  "a save that a proxy resends succeeds, and the text cannot change meanwhile",
  async (page, client) => {
    await client.put("key", "a\r\n");
    await open(page, "key=key");
    await waitForText(page, "Selected key", "61 0d 0a");
    await press(page, "Edit");
    await page.getByLabel("Type").selectOption("Text (UTF-8 bytes)");
    await press(page, "Save");
    await waitForAlert(page, "does not convert");

    let typed = "";
    await page.route((url) => url.pathname.includes("/kv/"), async (route) => {
      if (route.request().method() !== "PUT") return await route.continue();
      await page.getByRole("button", { name: "Working" }).waitFor();
      await page.locator("textarea").pressSequentially(" more");
      typed = await page.locator("textarea").inputValue();
      await route.fetch();
      await route.continue();
    });
    await page.locator("textarea").fill("b");
    await confirm(page, "Save");
    assertEquals([typed, (await client.get("key"))?.text], ["b", "b"]);
  },
);

keysTest("a new key gets the name and the database that the operator typed", async (page, client) => {
  const tuples = client.database("default");
  for (
    const [query, folder, typed, read] of [
      ["prefix=shop/", "shop/", "price", () => client.get("shop/price")],
      ["db=default", "default", "users/ada", () => tuples.get(["users", "ada"])],
      ["db=default&prefix=users", "users", "bob", () => tuples.get(["users", "bob"])],
      ['db=default&prefix=["orders",7]', "7", "total", () => tuples.get(["orders", 7, "total"])],
      ["db=default", "default", "..", () => tuples.get([".."])],
    ] as const
  ) {
    await open(page, query);
    await page.locator(".breadcrumbs li:last-child", { hasText: folder }).waitFor();
    await press(page, "New key");
    await page.keyboard.type(typed);
    await page.locator("textarea").fill("1");
    await confirm(page, "Save");
    assert(await read(), typed);
  }

  await open(page, "prefix=shop/");
  await waitForText(page, "Keys", "price");
  await press(page, "New key");
  for (
    const [key, db, problem] of [
      ["shop/", "", "no name"],
      ["shop/a ", "", "ends with a space"],
      ['{"hex":"ff2fprice"}', "", "pairs of hex digits"],
      ["shop/a", "orders ", '"orders " would look like another'],
      ["shop/a", "Plain keys", '"Plain keys" would look like another'],
    ] as const
  ) {
    await page.getByRole("textbox", { name: /^Key/ }).fill(key);
    await page.getByRole("textbox", { name: /^Database/ }).fill(db);
    await press(page, "Save");
    await waitForAlert(page, problem);
  }
  await checkScreens(page, "new-key");
});

keysTest(
  "typed text outlasts Enter in a conflict, Escape, Back and an expired token",
  async (page, client, cluster) => {
    const questions: string[] = [];
    let discards = false;
    page.on("dialog", (question) => {
      questions.push(question.type());
      return discards ? question.accept() : question.dismiss();
    });
    const assertKept = async () =>
      assertEquals(await page.locator("dialog[open] textarea").inputValue(), "mine");
    await client.put("key", "old");
    await open(page, "key=key");
    await edit(page, client, "key", "mine");
    await client.put("key", "theirs");
    await press(page, "Save");
    await waitForAlert(page, "Conflict");
    await page.keyboard.press("Enter");
    await assertKept();
    for (
      const leave of [
        () => page.keyboard.press("Escape"),
        () => page.keyboard.press("Escape"),
        () => page.evaluate("history.go(1 - history.length)"),
      ]
    ) {
      await Promise.all([page.waitForEvent("dialog"), leave()]);
      await assertKept();
    }
    assertEquals(questions, ["confirm", "confirm", "beforeunload"]);
    assertEquals((await client.get("key"))?.text, "theirs");

    await writeTokens(cluster.tokensFile, [...TOKENS.slice(1), {
      name: "admin",
      role: "admin",
      token: "next-token",
    }]);
    await page.getByText("What you typed is not saved yet").waitFor();
    await checkScreens(page, "expired-token");
    await signIn(page, "next-token");
    await assertKept();
    await confirm(page, "Overwrite");
    await waitForText(page, "Selected key", "mine");

    discards = true;
    await press(page, "Edit");
    await page.locator("textarea").fill("unwanted");
    await confirm(page, "Cancel");
    assertEquals(questions.length, 4);
  },
);

keysTest("an unsaved edit never passes to a token with another name", async (page, client, cluster) => {
  await client.put("secret/pw", "hunter2");
  for (const next of ["shop", "admin"]) {
    await open(page, "key=secret/pw");
    await edit(page, client, "secret/pw", "hunter3");
    await writeTokens(cluster.tokensFile, TOKENS.slice(1));
    await page.getByText("Sign in as admin to continue").waitFor();
    if (next === "admin") await press(page, "Discard it");
    await writeTokens(cluster.tokensFile, TOKENS);
    await eventually("the token", WAIT_TIMEOUT_MS, async () => (await cluster.json("GET /v1/whoami")).name);
    await signIn(page, `${next}-token`);
    await page.getByText(`Signed in as ${next}`).waitFor();
    assertEquals(await page.locator("dialog").count(), 0);
    await press(page, "Sign out");
    await signIn(page, "admin-token");
    await waitForText(page, "Selected key", "hunter2");
    assertEquals(await page.locator("dialog").count(), 0);
  }
});

keysTest("a draft reopens only for a token that can read its key or queue", async (page, client, cluster) => {
  await client.put("secret/pw", "hunter2");
  await client.queue("secret/jobs").enqueue("job");
  let count = 0;
  /** Replaces the token with another of the same name. */
  const rotate = async (rights: object) => {
    const token = `token-${++count}`;
    await writeTokens(cluster.tokensFile, [...TOKENS.slice(1), {
      name: "admin",
      role: "write",
      token,
      ...rights,
    }]);
    await signIn(page, token);
    await page.getByText("Signed in as admin").waitFor();
  };
  const editKey = async () => {
    await open(page, "key=secret/pw");
    await press(page, "Edit");
    await page.locator("textarea").fill("hunter3");
  };
  const configureQueue = async () => {
    await page.evaluate(`location.hash = "#/queues?name=secret/jobs"`);
    await press(page, "Configure");
    await page.getByLabel("Concurrency per group").fill("7");
  };
  for (
    const [startDraft, rights] of [
      [editKey, { prefix: "shop/" }],
      [editKey, { role: "monitor" }],
      [configureQueue, { prefix: ["secret/jobs"] }],
    ] as const
  ) {
    await startDraft();
    await rotate({ prefix: "secret/" });
    await page.getByRole("dialog").waitFor();
    await rotate(rights);
    await page.getByText("What you typed was discarded").waitFor();
    assertEquals(await page.locator("dialog").count(), 0);
    await rotate({});
  }
});

keysTest("saving a key again after a lost response is no conflict", async (page, client) => {
  await client.put("key", "old");
  await open(page, "key=key");
  await edit(page, client, "key", "mine");
  await loseNextResponse(page, "PUT");
  await press(page, "Save");
  await waitForAlert(page, "Outcome unknown");
  await confirm(page, "Save");
  assertEquals((await client.get("key"))?.text, "mine");
});

keysTest(
  "a compacted revision and a key that is already gone are called so",
  async (page, client, cluster) => {
    const etcd = client.database("etcd");
    await etcd.put("key", "old");
    const revision = (await etcd.get("key"))?.modRevision;
    await etcd.delete("key");
    await etcd.put("other", "1");
    const oldest = (await etcd.get("other"))?.modRevision;
    await etcd.put("key", "new");
    await cluster.json("POST /v3/kv/compaction", { json: { revision: oldest } });
    await open(page, `db=etcd&key=key&revision=${revision}`);
    await waitForText(page, "Selected key", `Revision ${revision} has been compacted`);
    await page.getByText(`viewing revision ${oldest},`).waitFor();
    await checkScreens(page, "compacted-revision");
    await page.getByRole("searchbox").fill("oth");
    await press(page, "Search");
    await page.waitForURL(/search=oth/);
    await open(page, `db=etcd&key=key&revision=${oldest}`);
    await waitForText(page, "Selected key", `did not exist at revision ${oldest}`);

    await open(page, "db=etcd&key=key");
    await press(page, "Delete");
    await page.getByRole("dialog", { name: "Delete key in database etcd?" }).waitFor();
    await etcd.delete("key");
    await confirm(page, "Delete");
    await page.getByRole("status").getByText("key was already gone").waitFor();
  },
);

keysTest("a browser that cannot convert hex gets one message, and the overview", async (page, client) => {
  await client.put("shop/key", "1");
  await page.addInitScript("delete Uint8Array.prototype.toHex; delete Uint8Array.fromHex");
  await open(page, "prefix=shop/&key=shop/key");
  await page.reload();
  for (const view of ["Overview", "Queues"]) {
    await page.getByRole("heading", { level: 1, name: "Connecting" }).waitFor({ state: "detached" });
    assertMatch(await page.getByRole("alert").innerText(), /too old/);
    await follow(page, view);
    if (view === "Overview") await waitForText(page, "Nodes", "Node 1");
  }
  await page.evaluate(`location.hash = "#/queues?name=mail"`);
  await checkScreens(page, "old-browser");
});

keysTest("the largest values are saved and restored byte for byte", async (page, client) => {
  const etcd = client.database("etcd");
  const bytes = Uint8Array.from({ length: MAX_VALUE_BYTES - 1_024 }, (_, i) => i % 251);
  await etcd.put("large", bytes);
  await etcd.put("large", "small");
  await open(page, "db=etcd&key=large");
  await follow(page, "bytes 0001");
  await press(page, "Restore this value");
  await confirm(page, "Restore");
  assert((await etcd.get("large"))?.value.toHex() === bytes.toHex());

  // Laying out megabytes of text would take the browser many seconds.
  const skipLayout = "document.styleSheets[0].insertRule('textarea { display: none }')";
  await page.evaluate(skipLayout);
  await open(page, "key=large");
  await client.put("large", Uint8Array.of(255));
  await waitForText(page, "Selected key", /large.*Expires.*ff\s*Binary/);
  await press(page, "Edit");
  await page.evaluate(`document.querySelector("textarea").value = "fe ".repeat(${MAX_VALUE_BYTES})`);
  await confirm(page, "Save");
  assert((await client.get("large"))?.value.toHex() === "fe".repeat(MAX_VALUE_BYTES));

  // As JSON, this value is twice as large as it is in the store.
  const tuples = client.database("default");
  await tuples.put(["large"], "é".repeat(1_400_000));
  const before = await tuples.get(["large"]);
  await open(page, "db=default&key=large");
  await waitForText(page, "Selected key", "ééé");
  await press(page, "Edit");
  await page.getByLabel("TTL").fill("600");
  await confirm(page, "Save");
  const after = await tuples.get(["large"]);
  assert(after?.ttlMs !== undefined && after.value.toHex() === before?.value.toHex());
});

keysTest("the key browser finds tuples and new databases, and fits a small phone", async (page, client) => {
  await waitForText(page, "Keys", "no keys");
  for (const key of [["users", 42], ["sess", "x"]]) await client.database("app").put(key, 1);
  await follow(page, "app");
  for (const [search, found] of [["42", '"users", 42'], ["sess/x", '"sess", "x"']] as const) {
    await open(page, `db=app&search=${search}`);
    await page.locator(".items .key", { hasText: found }).waitFor();
    assertEquals(await page.locator(".items .key").count(), 1);
  }

  await page.setViewportSize({ width: 344, height: 560 });
  const heights = await page.locator(".tabs a").evaluateAll((tabs) => tabs.map((tab) => tab.clientHeight));
  assert(heights.every((height) => height < 50), `${heights}`);
  await press(page, "New key");
  assert(await isInView(page.locator("dialog button:last-child")));
  await page.keyboard.type("raw");
  await page.getByRole("combobox").selectOption("Binary (hex)");
  for (const [text, problem] of [["0g", '"g" is not a hex digit'], ["abc", "odd number"]] as const) {
    await page.locator("textarea").fill(text);
    await press(page, "Save");
    await waitForAlert(page, problem);
  }
  for (const part of ["dialog [role=alert]", "dialog button:last-child"]) {
    assert(await isInView(page.locator(part)), part);
  }
  await checkScreens(page, "invalid-hex");
});
