import { assertEquals, assertRejects } from "@std/assert";
import { type Exchange, limitConcurrency, type RequestContext, type Route } from "../../src/http/mod.ts";

Deno.test("limitConcurrency() rejects excess requests, and frees a slot on completion or failure", async () => {
  const open: PromiseWithResolvers<Response>[] = [];
  const createRoute = (path: string): Route => ({
    path,
    method: "GET",
    role: "none",
    handle() {
      const response = Promise.withResolvers<Response>();
      open.push(response);
      return response.promise;
    },
  });
  const routes = limitConcurrency(2, [createRoute("/a"), createRoute("/b")]);
  const request = async (at: number) =>
    (await routes[at]?.handle({} as RequestContext, {} as Exchange))?.status;

  const [first, second] = [request(0), request(1)];
  assertEquals(
    [await request(0), await request(1), open.length],
    [503, 503, 2],
    "the routes share the limit",
  );

  open[0]?.resolve(new Response());
  open[1]?.reject(new Error("broken"));
  await assertRejects(() => second, Error, "broken");
  assertEquals(await first, 200);

  const later = [request(0), request(0), request(0)];
  for (const response of open) response.resolve(new Response());
  assertEquals(await Promise.all(later), [200, 200, 503]);
});
