/** Drives the dashboard of a real cluster in a browser. */
import { assertEquals } from "@std/assert";
import type { Page } from "playwright-core";
import { type Client, connect } from "../../src/client/mod.ts";
import { HttpCluster } from "../http/http_node.ts";
import { writeTokens } from "../http/token_files.ts";
import { assertAccessible, browserTest, openPage } from "./browser.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../chaos/waiting.ts";
import { redact } from "../node/redact.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/dashboard.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** The watch starts shortly after its checkbox is ticked, so a single put could be missed. */
async function putUntilShown(page: Page, store: Client, key: string, value: string): Promise<void> {
  const changed = page.getByRole("listitem").filter({ hasText: `${key} ${value}` });
  await eventually("the dashboard to show a change", WAIT_TIMEOUT_MS, async () => {
    await store.put(key, value);
    await page.waitForTimeout(200);
    return await changed.count() > 0;
  });
}

/** Submits the confirmation dialog and returns the outcome that it shows. */
async function confirmAction(page: Page): Promise<string> {
  const dialog = page.getByRole("dialog");
  await dialog.locator("button:not([type=button])").click();
  return await dialog.getByRole("status").filter({ hasText: /\S/ }).innerText();
}

browserTest(
  "the dashboard shows health, keys and changes, and transfers leadership",
  async (browser) => {
    // A transfer must finish within one election timeout, and the browser can hog the CPU beyond the default.
    await using cluster = new HttpCluster(3, "election_timeout_ms = [2000, 2500]");
    await Promise.all([1, 2, 3].map((node) => cluster.start(node)));
    const servers = cluster.config.nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`).join(",");
    await using store = await connect(servers);
    await store.put("colour", "green");
    await store.database("shop").put(["users", 1], "ada");

    const page = await openPage(browser);
    await page.goto(`http://127.0.0.1:${cluster.config.nodes[0]?.httpPort}/`);
    await page.locator(".health.healthy").getByRole("heading").waitFor();

    await page.locator(".databases").getByRole("button").filter({ hasNotText: "shop" }).click();
    await page.getByRole("row", { name: "colour green" }).waitFor();
    await page.locator(".store").getByRole("checkbox").check();
    golden("no-changes", await page.locator(".changes .aside").innerText());
    await putUntilShown(page, store, "colour", "red");

    await page.getByRole("button", { name: /shop/ }).click();
    await page.getByRole("row", { name: /users.*1.*ada/ }).waitFor();
    await assertAccessible(page, "key list");

    const { leader } = await store.cluster.members();
    const next = leader === 2 ? 3 : 2;
    const actions = page.getByRole("group", { name: `node ${next}` });
    await actions.locator("[data-action=transfer]").click();
    await assertAccessible(page, "confirmation dialog");
    golden("transferred", redact(await confirmAction(page), { next }));
    await page.keyboard.press("Escape");
    await page.getByRole("img", { name: new RegExp(`node ${next}\\b[^,]*\\blead`) }).waitFor();
    assertEquals((await store.cluster.members()).leader, next);
  },
);

browserTest(
  "a scoped token shows only its keys, even if pasted with a zero-width space",
  async (browser) => {
    const folder = Deno.makeTempDirSync({ prefix: "drafty-page-" });
    try {
      await writeTokens(`${folder}/tokens.toml`, [
        { name: "boss", role: "admin", token: "for-all" },
        { name: "shop", role: "read", token: "for-shop", prefix: "shop/" },
      ]);
      await using cluster = new HttpCluster(1, `[access]\ntokens = "${folder}/tokens.toml"`);
      await cluster.start(1);
      await using store = await connect(`127.0.0.1:${cluster.servers[0]?.port}`, { token: "for-all" });
      await store.put("shop/colour", "green");
      await store.put("bank/pin", "1234");

      const page = await openPage(browser);
      await page.goto(`http://127.0.0.1:${cluster.config.nodes[0]?.httpPort}/`);
      await page.locator("#token").fill("for-shop\u200b");
      await page.locator("form.login").getByRole("button").click();
      await page.getByRole("button", { name: "shop/" }).click();
      await page.getByRole("row", { name: "shop/colour green" }).waitFor();
      assertEquals(await page.getByText("bank/pin").count(), 0);
      await page.locator(".store").getByRole("checkbox").check();
      await putUntilShown(page, store, "shop/colour", "red");

      // Drop the response to an admin action.
      await page.evaluate('sessionStorage.setItem("drafty token", "for-all")');
      await page.route("**/v1/snapshot", (route) => route.abort());
      await page.reload();
      await page.locator("[data-action=snapshot]").click();
      golden("unknown-outcome", await confirmAction(page));
    } finally {
      Deno.removeSync(folder, { recursive: true });
    }
  },
);
