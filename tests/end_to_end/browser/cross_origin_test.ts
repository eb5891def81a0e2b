/** What a real browser sends on behalf of a foreign page. */
import { assertEquals } from "@std/assert";
import { HttpCluster } from "../../support/api/http_node.ts";
import { browserTest, openPage } from "./browser.ts";

browserTest(
  "the JSON API rejects a foreign page, and serves EventSource on its own origin",
  async (browser) => {
    await using cluster = new HttpCluster(1);
    await cluster.start(1);
    const origin = `http://127.0.0.1:${cluster.config.nodes[0]?.httpPort}`;
    const page = await openPage(browser);
    await page.goto(`${origin.replace("127.0.0.1", "localhost")}/healthz`);
    await page.evaluate(async (origin) => {
      const options = {
        mode: "no-cors",
        referrerPolicy: "no-referrer",
        headers: { "x-requested-with": "drafty" },
      } as const;
      await Promise.allSettled([
        fetch(`${origin}/v1/watch?prefix=a`, options),
        fetch(`${origin}/v1/kv/a`, options),
        fetch(`${origin}/v1/txn`, { ...options, method: "POST", body: '{"writes":[{"delete":"a"}]}' }),
      ]);
    }, origin);
    assertEquals((await cluster.get(1, "/metrics")).text.match(/(?<=^drafty_http_responses_total).*/gm), [
      '{code="403"} 3',
    ]);

    await page.goto(`${origin}/healthz`);
    const value = await page.evaluate(() =>
      new Promise((resolve, reject) => {
        const source = new EventSource("/v1/watch/a");
        source.onopen = () => fetch("/v1/kv/a", { method: "PUT", body: "green" });
        source.onmessage = ({ data }) => resolve(JSON.parse(data).value);
        source.onerror = reject;
      })
    );
    assertEquals(value, "green");
  },
);
