/** Somebody looks at a real cluster, reads keys, and lets another node lead. */
import { assertEquals } from "@std/assert";
import { connect } from "../../src/client/mod.ts";
import { HttpCluster } from "../gateways/http_node.ts";
import { browserTest, openPage, requireOpenToAll } from "./browser.ts";
import { eventually, PATIENCE_MS } from "../chaos/waiting.ts";

browserTest(
  "a click-through: who leads, what is stored, what changes, and another leader",
  async (browser) => {
    // A transfer gets one election timeout, and a browser can keep the machine busy for longer than the usual one.
    await using cluster = new HttpCluster(3, "election_timeout_ms = [2000, 2500]");
    await Promise.all([1, 2, 3].map((node) => cluster.start(node)));
    const servers = cluster.config.nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`).join(",");
    await using store = await connect(servers);
    await store.put("colour", "green");
    await store.database("shop").put(["users", 1], "ada");

    const page = await openPage(browser);
    await page.goto(`http://127.0.0.1:${cluster.config.nodes[0]?.httpPort}/`);
    await page.getByRole("heading", { name: "All is well" }).waitFor();

    await page.getByRole("button", { name: /Plain keys/ }).click();
    await page.getByRole("row", { name: "colour green" }).waitFor();
    await page.getByLabel("Show changes as they happen").check();
    await page.getByText("Nothing has changed since.").waitFor();
    // The watch begins a moment after the box was ticked.
    const changed = page.getByRole("listitem").filter({ hasText: "colour red" });
    await eventually("the page to show a change", PATIENCE_MS, async () => {
      await store.put("colour", "red");
      await page.waitForTimeout(200);
      return await changed.count() > 0;
    });

    await page.getByRole("button", { name: /Database shop/ }).click();
    await page.getByRole("row", { name: /users.*1.*ada/ }).waitFor();
    await requireOpenToAll(page, "with keys");

    const { leader } = await store.cluster.ping();
    const next = leader === 2 ? 3 : 2;
    const actions = page.getByRole("group", { name: `Actions for node ${next}` });
    await actions.getByRole("button", { name: "Let it lead" }).click();
    await requireOpenToAll(page, "with a question");
    await page.getByRole("dialog").getByRole("button", { name: "Let it lead" }).click();
    await page.getByText(`Node ${next} leads now.`).waitFor();
    await page.keyboard.press("Escape");
    await page.getByRole("img", { name: new RegExp(`node ${next} leads`) }).waitFor();
    assertEquals((await store.cluster.ping()).leader, next);
  },
);
