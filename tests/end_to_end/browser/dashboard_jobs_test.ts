/** The dashboard acts on a job only as it showed it, and shows how long a job has been running. */
import { assertEquals, assertMatch } from "@std/assert";
import type { Page } from "playwright-core";
import { type Client, connect } from "../../../src/client/mod.ts";
import { ApiCluster } from "../../support/api/api_cluster.ts";
import { browserTest, checkScreens } from "./browser.ts";
import { confirm, follow, openDashboard, press, signIn, waitForText } from "./dashboard_page.ts";

const HOUR_MS = 3_600_000;

interface Session {
  readonly page: Page;
  readonly client: Client;
  /** Opens a view, such as "queues?name=mail". */
  open(view: string): Promise<unknown>;
  /** Claims the next job of the queue "mail" as an HTTP worker does, and returns the receipt. */
  claim(): Promise<string>;
  /** Claims the next job and fails it for good. */
  failNext(): Promise<void>;
}

/** Registers a test in which an admin has signed in. */
function adminTest(name: string, run: (session: Session) => Promise<void>): void {
  browserTest(name, async (browser) => {
    await using cluster = await ApiCluster.start();
    await using client = await connect({ servers: cluster.servers, token: "admin-token", timeoutMs: 20_000 });
    const page = await openDashboard(browser, cluster);
    await signIn(page, "admin-token");
    const post = (action: string, json: object) => cluster.json(`POST /v1/queues/mail/${action}`, { json });
    const claim = async () => (await post("claim", { ttl_ms: HOUR_MS })).message.receipt;
    await run({
      page,
      client,
      open: (view) => page.evaluate(`location.hash = "#/${view}"`),
      claim,
      failNext: async () => void await post("fail", { receipt: await claim(), retry: false }),
    });
  });
}

adminTest("an action is refused if the job has left the state that was shown", async (session) => {
  const { page, client, open, claim, failNext } = session;
  const mail = client.queue("mail");
  const { id } = await mail.enqueue("hello", { delayMs: HOUR_MS });
  const retryAndFail = () => mail.retry(id).then(failNext);
  for (
    const [label, shown, change, changed] of [
      ["Run now", "delayed", retryAndFail, "failed"],
      ["Delete", "failed", () => mail.retry(id), "ready"],
      ["Delete", "ready", claim, "claimed"],
    ] as const
  ) {
    await open(`queues?name=mail&id=${id}`);
    await waitForText(page, "Queue mail", `This job is ${shown}`);
    await press(page, label);
    await change();
    await press(page.getByRole("dialog"), label);
    await page.getByRole("dialog").getByRole("alert").getByText(`left the state "${shown}"`).waitFor();
    assertEquals((await mail.get(id))?.state, changed);
    if (shown === "failed") await checkScreens(page, "refused-delete");
    await confirm(page, "Cancel");
  }
});

adminTest("a change to a child or to its outcome warns about the parent", async ({ page, client, open }) => {
  const mail = client.queue("mail");
  await mail.enqueue("child", { outcome: { key: "runs/1", ttlMs: HOUR_MS } });
  await mail.enqueue("parent", { after: { keys: ["runs/1"], timeoutMs: HOUR_MS } });
  for (
    const [view, label, warning] of [
      ["queues?name=mail&state=ready", "Delete", /can start its parent/],
      ["queues?name=mail&state=ready", "Purge", /can start its parent/],
      ["keys?key=runs/1", "Delete", /pending outcome of job.*will record nothing.*parent/],
      ["keys?key=runs/1", "Edit", /pending outcome of job.*may record nothing.*parent/],
    ] as const
  ) {
    await open(view);
    await waitForText(page, view.startsWith("keys") ? "Selected key" : "Queue mail", /child|pending/);
    await press(page, label);
    assertMatch(await page.getByRole("dialog").innerText(), warning);
    await checkScreens(page, `child-${view.split("?")[0]}-${label.toLowerCase()}`);
    await confirm(page, "Cancel");
  }
});

adminTest("a token is shown only the tabs and lease links that it can open", async (session) => {
  const { page, client, open } = session;
  await client.put("shop/worker", "alive", { lease: await client.lease({ ttlMs: HOUR_MS }) });
  for (
    const [name, tabs, leaseLinks] of [
      ["admin", "Overview Keys Leases Locks Queues", 1],
      ["reader", "Overview Keys Locks Queues", 0],
      ["shop", "Overview Keys Queues", 0],
    ] as const
  ) {
    await press(page, "Sign out");
    await signIn(page, `${name}-token`);
    await open("keys?prefix=shop/&key=shop/worker");
    await waitForText(page, "Selected key", /lease.*alive/is);
    const links = page.getByRole("navigation", { name: "Views" }).getByRole("link");
    assertEquals((await links.allInnerTexts()).join(" "), tabs);
    assertEquals(await page.locator(".details a[href^='#/leases']").count(), leaseLinks);
    if (name !== "reader") continue;
    await checkScreens(page, "reader-lease");
    await follow(page, "Locks");
    await waitForText(page, "Locks", "No locks are held");
  }
  await open("leases"); // a colleague's link
  await waitForText(page, "Leases", "sign in with an admin token");
});

adminTest("a queue's oldest running job shows its age and its times", async (session) => {
  const { page, client, open, claim } = session;
  const mail = client.queue("mail");
  const { id } = await mail.enqueue("hung", { tenant: "acme" });
  await claim();
  await mail.enqueue("recent");
  await claim();
  const job = (await mail.get(id))!;

  // Move the times apart, as if the job had waited for an hour and then run for two.
  const enqueuedAt = new Date(job.enqueuedAt!.getTime() - 3 * HOUR_MS);
  const startedAt = new Date(job.time!.getTime() - 2 * HOUR_MS);
  let times: object = { enqueued_at: enqueuedAt, time: startedAt };
  await page.route(/v1\/queues\/.*\/messages\?/, async (route) => {
    const json = await (await route.fetch()).json();
    if (json.messages[0]?.id === id) Object.assign(json.messages[0], times);
    await route.fulfill({ json });
  });
  const firstRow = page.locator(".table tbody tr").first();
  for (const view of ["queues?name=mail&state=tenants", "queues?name=mail&state=failed", "queues"]) {
    await open(view);
    await page.locator(view === "queues" ? "[aria-label=Queues]" : ".messages [aria-current]", {
      hasText: view === "queues" ? "mail" : view.split("=").at(-1),
    }).waitFor();
    await checkScreens(page, `running-${view.split("=").at(-1)}`);
    assertEquals(await page.locator("main .notice").count(), 0);
    await page.getByRole("link", { name: /^(oldest: )?[\d.]+ (ms|s|min)\b/ }).press("Enter");
    await firstRow.getByText(id).waitFor();
  }
  const [started, enqueued] = [startedAt, enqueuedAt].map((time) => time.toLocaleTimeString("en-GB"));
  const cell = firstRow.locator("[data-label=Started]");
  assertMatch(await cell.innerText(), new RegExp(`${started}$`));
  assertMatch(await firstRow.innerText(), new RegExp(`Enqueued .*${enqueued}`));
  await checkScreens(page, "running-jobs");

  // A job that 0.5.0 stored and delivered has neither time.
  times = { enqueued_at: null, time: null };
  await cell.filter({ hasText: "–" }).waitFor();
  assertEquals(await firstRow.getByText("Enqueued").count(), 0);
  await page.unrouteAll({ behavior: "ignoreErrors" });
});
