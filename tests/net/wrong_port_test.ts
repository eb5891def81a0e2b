import { assertEquals, assertStringIncludes } from "@std/assert";
import { PREFACE } from "../../src/net/http/http2_frames.ts";
import { ClientPort } from "../support/listeners.ts";

Deno.test("a wrong-port response is written in full before the connection closes", () => {
  const port = new ClientPort();
  const client = port.connect();
  client.deliver(PREFACE);
  client.accept(1);
  port.advanceSeconds(2);
  client.drain();
  assertStringIncludes(new TextDecoder().decode(client.takeBytes()), "use http_port");
  assertEquals(client.isClosed, false);
  port.advance(250);
  assertEquals(client.isClosed, true);
});
