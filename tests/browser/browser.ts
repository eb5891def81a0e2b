/**
 * Chromium without a window, where there is one: by DRAFTY_CHROMIUM, or on the PATH.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import { environmentVariable } from "../../src/cli/environment.ts";

const NAMES = ["chromium", "chromium-browser", "google-chrome"];
/** With this, each scene is kept there as a picture. */
const PICTURES = environmentVariable("DRAFTY_SCREENSHOTS");

function foundBrowser(): string | undefined {
  const named = environmentVariable("DRAFTY_CHROMIUM");
  if (named !== undefined) return named;
  const folders = (environmentVariable("PATH") ?? "").split(":");
  return folders.flatMap((folder) => NAMES.map((name) => `${folder}/${name}`)).find((path) => {
    try {
      return Deno.statSync(path).isFile;
    } catch {
      return false;
    }
  });
}

const executablePath = foundBrowser();

/** Gives the test a browser. Without one it is skipped, and says so. */
export function browserTest(name: string, run: (browser: Browser) => Promise<void>): void {
  const isThere = executablePath !== undefined;
  Deno.test({
    name: isThere
      ? name
      : `${name} (skipped: needs --allow-all, and chromium on the PATH, or DRAFTY_CHROMIUM)`,
    ignore: !isThere,
    // The browser's process keeps pipes that end a moment after it.
    sanitizeResources: false,
    sanitizeOps: false,
    async fn() {
      const { chromium } = await import("playwright-core"); // it needs permissions even to load
      const args = ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"];
      const browser = await chromium.launch({ args, ...(executablePath && { executablePath }) });
      try {
        await run(browser);
      } finally {
        await browser.close();
      }
    },
  });
}

/** A page that must not complain. */
export async function openPage(browser: Browser, options: BrowserContextOptions = {}): Promise<Page> {
  const page = await (await browser.newContext(options)).newPage();
  page.setDefaultTimeout(30_000);
  page.on("pageerror", (error) => {
    throw error;
  });
  return page;
}

/** What axe finds that keeps people out. */
export async function requireOpenToAll(page: Page, where: string): Promise<void> {
  const { default: AXE } = await import("axe-core"); // it reads the environment when it loads
  // It is evaluated from here, as the page itself takes no script from elsewhere.
  await page.evaluate(AXE.source);
  const found = await page.evaluate(
    "axe.run().then(({ violations }) => violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`))",
  );
  assertEquals(found, [], where);
}

export async function keepPicture(page: Page, name: string): Promise<void> {
  if (PICTURES === undefined) return;
  await page.waitForTimeout(1_500); // for messages on their way
  await page.screenshot({ path: `${PICTURES}/${name}.png`, fullPage: true });
}
