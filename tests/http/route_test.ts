import { assertEquals, assertRejects } from "@std/assert";
import { type Exchange, limitConcurrency, type Route, type Visit } from "../../src/http/mod.ts";

Deno.test("limitConcurrency() refuses visits beyond its limit, and a visit that ends or fails makes room", async () => {
  const open: PromiseWithResolvers<Response>[] = [];
  const routeAt = (path: string): Route => ({
    path,
    method: "GET",
    audience: "anybody",
    answer() {
      const answer = Promise.withResolvers<Response>();
      open.push(answer);
      return answer.promise;
    },
  });
  const routes = limitConcurrency(2, [routeAt("/a"), routeAt("/b")]);
  const visit = async (at: number) => (await routes[at]?.answer({} as Visit, {} as Exchange))?.status;

  const [first, second] = [visit(0), visit(1)];
  assertEquals([await visit(0), await visit(1), open.length], [503, 503, 2], "the routes share the limit");

  open[0]?.resolve(new Response());
  open[1]?.reject(new Error("broken"));
  await assertRejects(() => second, Error, "broken");
  assertEquals(await first, 200);

  const later = [visit(0), visit(0), visit(0)];
  for (const answer of open) answer.resolve(new Response());
  assertEquals(await Promise.all(later), [200, 200, 503]);
});
