/** What the queue guide promises about its recipe for order per key, on virtual time. */
import { assertEquals } from "@std/assert";
import { type ApplyEdit, listenForEdits } from "../../support/client/job_recipes.ts";
import { VirtualHost, type VirtualStore, virtualTest } from "../../support/client/virtual_store.ts";

/** Appends the edit to the post after 100 ms. */
function appendSlowly(store: VirtualStore): ApplyEdit {
  return async (post, edit) => {
    await store.pass(100);
    return [...post?.json() ?? [], edit];
  };
}

/** Collects the names of the errors that workers print. */
function captureErrors(): Disposable & { readonly names: Set<string> } {
  const original = console.error;
  const names = new Set<string>();
  console.error = (...args) => names.add(args.at(-1).name);
  return { names, [Symbol.dispose]: () => console.error = original };
}

virtualTest("a busy post does not hold up another", async (client, _, store) => {
  const [listening, enqueueEdit] = listenForEdits(client, appendSlowly(store));
  const edits = Array.from({ length: 40 }, (_, edit) => edit);
  for (const edit of edits) await enqueueEdit(1, edit);
  await enqueueEdit(2, 0);
  await store.pass(500);
  assertEquals((await client.get("posts/2"))?.json(), [0]);
  await store.pass(6_000);
  assertEquals((await client.get("posts/1"))?.json(), edits);
  assertEquals((await client.queue("edits").stats()).completed, 41);
  await Promise.all([listening, client.close()]);
});

virtualTest(
  "an edit that always fails blocks only its post, until it is deleted",
  async (client, _, store) => {
    using errors = captureErrors();
    const append = appendSlowly(store);
    const [listening, enqueueEdit] = listenForEdits(
      client,
      (post, edit) => edit < 0 ? Promise.reject(new RangeError("planned failure")) : append(post, edit),
    );
    const readPosts = async () => (await client.getMany(["posts/1", "posts/2"])).map((post) => post?.json());
    for (const edit of [-1, 0, 1]) await enqueueEdit(1, edit);
    await enqueueEdit(2, 0);
    await store.pass(120_000);
    assertEquals([await readPosts(), (await client.queue("edits").stats()).failed], [[undefined, [0]], 3]);

    const [first] = await client.list({ prefix: "edits/1/" }).toArray();
    await client.delete(first!.key);
    await client.queue("edits").retryAll();
    await store.pass(2_000);
    assertEquals(await readPosts(), [[0, 1], [0]]);
    assertEquals([...errors.names], ["RangeError"]);
    await Promise.all([listening, client.close()]);
  },
);

virtualTest("a worker that has lost a post's lock does not overwrite the post", async (client, _, store) => {
  using errors = captureErrors();
  const append = appendSlowly(store);
  const stalled = new VirtualHost(store);
  const [stalledListening, enqueueEdit] = listenForEdits(stalled.client, async (post, edit) => {
    stalled.pause(20_000);
    await store.pass(20_000);
    return append(post, edit);
  });
  await enqueueEdit(1, 0);
  await store.pass(1_000);
  const [listening, enqueueNext] = listenForEdits(client, append);
  await enqueueNext(1, 1);
  await store.pass(25_000);
  assertEquals((await client.get("posts/1"))?.json(), [0, 1]);
  assertEquals([...errors.names], ["RejectedError"]);
  await Promise.all([listening, stalledListening, client.close(), stalled.client.close()]);
});
