import { assertEquals, assertThrows } from "@std/assert";
import { OperationRecorder } from "../../../sim/linearizability/history.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/history.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("operations() is in invocation order, with calls and responses numbered by one counter", () => {
  const history = new OperationRecorder();
  const put = history.invoke({ client: 1, key: "k", kind: "put", input: "a" });
  const get = history.invoke({ client: 2, key: "k", kind: "get" });
  const removal = history.invoke({ client: 3, key: "k", kind: "delete" });
  history.complete(removal, true);
  history.complete(get, "a");
  history.complete(put, undefined);
  assertEquals(history.operations(), [
    { id: put, client: 1, key: "k", kind: "put", input: "a", invokedAt: 1, returnedAt: 6 },
    { id: get, client: 2, key: "k", kind: "get", output: "a", invokedAt: 2, returnedAt: 5 },
    { id: removal, client: 3, key: "k", kind: "delete", output: true, invokedAt: 3, returnedAt: 4 },
  ]);
});

Deno.test("operations() keeps a call without a response as an unknown outcome", () => {
  const history = new OperationRecorder();
  const id = history.invoke({ client: 1, key: "k", kind: "put", input: "a" });
  assertEquals(history.operations(), [
    { id, client: 1, key: "k", kind: "put", input: "a", invokedAt: 1, returnedAt: undefined },
  ]);
});

Deno.test("complete() distinguishes a get of a missing key from a get without a response", () => {
  const history = new OperationRecorder();
  const completed = history.invoke({ client: 1, key: "k", kind: "get" });
  history.invoke({ client: 2, key: "k", kind: "get" });
  history.complete(completed, undefined);
  assertEquals(history.operations().map(({ returnedAt }) => returnedAt), [3, undefined]);
});

Deno.test("drop() removes a call that is known to have had no effect", () => {
  const history = new OperationRecorder();
  const dropped = history.invoke({ client: 1, key: "k", kind: "put", input: "a" });
  const kept = history.invoke({ client: 1, key: "k", kind: "put", input: "b" });
  history.drop(dropped);
  assertEquals(history.operations().map(({ id }) => id), [kept]);
});

Deno.test("complete() and drop() reject an id that is not pending", () => {
  const history = new OperationRecorder();
  const id = history.invoke({ client: 1, key: "k", kind: "put", input: "a" });
  history.complete(id, undefined);
  golden("already-completed", assertThrows(() => history.complete(id, undefined), RangeError).message);
  golden("already-completed", assertThrows(() => history.drop(id), RangeError).message);
  golden("unknown-operation", assertThrows(() => history.complete(id + 1, undefined), RangeError).message);
});

Deno.test("complete() rejects a result of the wrong type", () => {
  const history = new OperationRecorder();
  const put = history.invoke({ client: 1, key: "k", kind: "put", input: "a" });
  const get = history.invoke({ client: 1, key: "k", kind: "get" });
  const removal = history.invoke({ client: 1, key: "k", kind: "delete" });
  golden("invalid-put-result", assertThrows(() => history.complete(put, "a"), RangeError).message);
  golden("invalid-get-result", assertThrows(() => history.complete(get, false), RangeError).message);
  golden(
    "invalid-delete-result",
    assertThrows(() => history.complete(removal, undefined), RangeError).message,
  );
});
