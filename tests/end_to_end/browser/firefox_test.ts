/** Plays the opening lesson in Firefox. Puppeteer drives it, because Playwright needs its own build of Firefox. */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { startPlayground } from "../../../tools/playground_server.ts";
import { findProgram } from "./browser.ts";

const executablePath = findProgram(["firefox-esr"]);
const NAME = "the playground's opening lesson plays to its end in Firefox";

Deno.test({
  name: executablePath ? NAME : `${NAME} (skipped: needs --allow-all, and firefox-esr on the PATH)`,
  ignore: !executablePath,
  // The browser's pipes close shortly after it exits.
  sanitizeResources: false,
  sanitizeOps: false,
  async fn() {
    const { launch } = await import("puppeteer-core"); // importing it requires permissions
    await using server = await startPlayground();
    const browser = await launch({ browser: "firefox", executablePath, timeout: 120_000 });
    try {
      const page = await browser.newPage();
      page.setDefaultTimeout(60_000);
      const errors: unknown[] = [];
      page.on("pageerror", (error) => errors.push(error));
      await page.goto(server.url);
      await (await page.waitForSelector("[aria-label=Speed]"))?.select("1");
      for (let step = 2; step <= 8; step++) {
        await page.locator("button::-p-text(Continue)").click();
        await page.waitForFunction(
          `document.querySelector(".guide h2").textContent.startsWith("Step ${step} of 8")`,
        );
      }
      const client = await page.evaluate(`document.querySelector(".operations").textContent`);
      assertStringIncludes(`${client}`, "get x → dog");
      assertEquals(errors, []);
    } finally {
      await browser.close();
    }
  },
});
