import { assertEquals } from "@std/assert";
import { PackraftError } from "../../packraft/mod.ts";
import { WrongPortResponder } from "../../src/net/wrong_port.ts";

Deno.test("a wrong-port response waits for each write to complete, and then closes the connection", () => {
  const calls: string[] = [];
  const stream = {
    remoteHost: "",
    localHost: "",
    start() {},
    read() {},
    close() {},
    write: () => calls.push("write"),
  };
  const responder = new WrongPortResponder(
    new PackraftError("badMagic", "", "http2"),
    { stream, close: () => calls.push("close") },
    { after: (_, run) => (run(), () => {}) },
  );
  responder.writeNext();
  responder.onWritten(1);
  assertEquals(calls, ["write"]);
  responder.onWritten(0);
  responder.onWritten(0);
  assertEquals(calls, ["write", "write", "close"]);
});
