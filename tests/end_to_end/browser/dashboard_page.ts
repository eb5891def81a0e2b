/**
 * Operates the dashboard as a user does.
 *
 * @module
 */
import { assert } from "@std/assert";
import type { Browser, Locator, Page } from "playwright-core";
import type { HttpCluster } from "../../support/api/http_node.ts";
import { openPage } from "./browser.ts";

/** Fails the test if the page contacts another origin or violates its content security policy. */
export async function openDashboard(browser: Browser, cluster: HttpCluster): Promise<Page> {
  const url = `http://127.0.0.1:${cluster.config.nodes[0]?.httpPort}/`;
  const page = await openPage(browser);
  page.on("request", (request) => assert(request.url().startsWith(url), request.url()));
  page.on(
    "console",
    (message) => assert(!message.text().includes("Content Security Policy"), message.text()),
  );
  await page.goto(url);
  return page;
}

export async function signIn(page: Page, token: string): Promise<void> {
  await page.getByLabel("Access token").fill(token);
  await page.keyboard.press("Enter");
}

// Buttons and links are operated by keyboard.
export const press = (within: Page | Locator, name: string) =>
  within.getByRole("button", { name, exact: true }).press("Enter");
export const follow = (page: Page, name: string) => page.getByRole("link", { name }).first().press("Enter");
export const waitForText = (page: Page, region: string, text: string | RegExp) =>
  page.getByRole("region", { name: region, exact: true }).filter({ hasText: text }).waitFor();

export async function confirm(page: Page, name: string): Promise<void> {
  await press(page.getByRole("dialog"), name);
  await page.locator("dialog").waitFor({ state: "detached" });
}

/** Lets the page's next request with this method reach the node, and drops the response. */
export async function loseNextResponse(page: Page, method: "PUT" | "POST"): Promise<void> {
  await page.evaluate(`{
    const original = fetch;
    fetch = async (url, options) => {
      const response = await original(url, options);
      if (options.method !== "${method}") return response;
      fetch = original;
      throw new TypeError("connection reset");
    };
  }`);
}
