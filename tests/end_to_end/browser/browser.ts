/**
 * Runs tests in headless Chromium, found through DRAFTY_CHROMIUM or the PATH.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import type { Browser, BrowserContextOptions, Locator, Page } from "playwright-core";
import { environmentVariable } from "../../../src/cli/environment.ts";

/** The headless shell comes first, because it needs far less CPU time than the whole browser. */
const NAMES = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"];
/** If set, a screenshot of each scene is saved there. */
const SCREENSHOT_DIRECTORY = environmentVariable("DRAFTY_SCREENSHOTS");

/** Returns the path of the first of these programs on the PATH. */
export function findProgram(names: readonly string[]): string | undefined {
  const folders = (environmentVariable("PATH") ?? "").split(":");
  return names.flatMap((name) => folders.map((folder) => `${folder}/${name}`)).find((path) => {
    try {
      return Deno.statSync(path).isFile;
    } catch {
      return false;
    }
  });
}

const executablePath = environmentVariable("DRAFTY_CHROMIUM") ?? findProgram(NAMES);

/**
 * Registers a test that needs a browser. It is skipped if none is installed.
 * @param problem another reason to skip it
 */
export function browserTest(name: string, run: (browser: Browser) => Promise<void>, problem?: string): void {
  if (executablePath === undefined) {
    problem = "needs --allow-all, and chromium on the PATH, or DRAFTY_CHROMIUM";
  }
  Deno.test({
    name: problem === undefined ? name : `${name} (skipped: ${problem})`,
    ignore: problem !== undefined,
    // The browser's pipes close shortly after it exits.
    sanitizeResources: false,
    sanitizeOps: false,
    async fn() {
      const { chromium } = await import("playwright-core"); // importing it requires permissions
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

/** Opens a page whose uncaught errors fail the test. */
export async function openPage(browser: Browser, options: BrowserContextOptions = {}): Promise<Page> {
  const page = await (await browser.newContext(options)).newPage();
  page.setDefaultTimeout(30_000);
  page.on("pageerror", (error) => {
    throw error;
  });
  return page;
}

/** Asserts that axe finds no accessibility violations. */
export async function assertAccessible(page: Page, where: string): Promise<void> {
  const { default: AXE } = await import("axe-core"); // reads the environment on import
  // The page's content security policy would block a script tag.
  if (!await page.evaluate("'axe' in globalThis")) await page.evaluate(AXE.source);
  const found = await page.evaluate(
    "axe.run({ resultTypes: ['violations'] }).then(({ violations }) => violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`))",
  );
  assertEquals(found, [], where);
}

/** Whether the top and the bottom of an element are on the screen, with nothing over them. */
export function isInView(element: Locator): Promise<boolean> {
  return element.evaluate((element) => {
    const { left, top, bottom } = element.getBoundingClientRect();
    return [top + 2, bottom - 2].every((y) =>
      element.contains(element.ownerDocument.elementFromPoint(left + 12, y))
    );
  });
}

export async function saveScreenshot(page: Page, name: string, fullPage = true): Promise<void> {
  if (SCREENSHOT_DIRECTORY === undefined) return;
  await page.screenshot({ path: `${SCREENSHOT_DIRECTORY}/${name}.png`, fullPage });
}

/** Asserts that the page is accessible and fits the screen, on a phone in dark mode and on a desktop in light mode. */
export async function checkScreens(page: Page, name: string): Promise<void> {
  for (const [screen, width, colorScheme] of [["phone", 375, "dark"], ["desktop", 1280, "light"]] as const) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
    await saveScreenshot(page, `${name}-${screen}`);
    await assertAccessible(page, `${name}, ${screen}`);
    assertEquals(
      await page.evaluate("document.documentElement.scrollWidth - innerWidth"),
      0,
      `${name}, ${screen}`,
    );
  }
}
