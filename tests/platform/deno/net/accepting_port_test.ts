import { assertEquals } from "@std/assert";
import { acceptAll } from "../../../../src/platform/deno/net/accepting_port.ts";
import { HOST, testOnLoopback, until } from "../../../node/loopback.ts";

const CLOSED = new Deno.errors.BadResource("Listener has been closed");

/** A listener whose accepts fail in turn with these; how often everything else had a turn meanwhile is counted. */
async function turnsDuring(failures: readonly Error[]): Promise<{ turns: number; troubles: string[] }> {
  const outcomes = [...failures, CLOSED];
  const troubles: string[] = [];
  let turns = 0;
  const timer = setInterval(() => turns++, 0);
  const listener = { accept: () => Promise.reject(outcomes.shift()) };
  await acceptAll(listener, () => {}, (error) => troubles.push(error.message));
  clearInterval(timer);
  return { turns, troubles };
}

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}

Deno.test("acceptAll() outlives a lack of descriptors, says so, and pauses before it asks again", async () => {
  const { turns, troubles } = await turnsDuring([systemError("EMFILE"), systemError("ENFILE")]);
  assertEquals(troubles, ["EMFILE", "ENFILE"]);
  assertEquals(turns > 2, true, `${turns} turns: a shortage that lasts must not take the processor`);
});

Deno.test("acceptAll() does not pause for connections that were reset before they were accepted", async () => {
  const { turns, troubles } = await turnsDuring(Array(20).fill(systemError("ENOTCONN")));
  assertEquals([troubles.length, turns], [20, 0]);
});

Deno.test("acceptAll() lets everything else have a turn in a flood of failures", async () => {
  const { turns } = await turnsDuring(Array(1_000).fill(systemError("ECONNABORTED")));
  assertEquals(turns > 5, true, `${turns} turns during 1,000 failures`);
});

Deno.test("acceptAll() lets timers ring between connections that take long to set up", async () => {
  const did: string[] = [];
  const listener = { accept: () => did.length < 4 ? Promise.resolve() : Promise.reject(CLOSED) };
  await acceptAll(listener, () => {
    did.push("serve");
    setTimeout(() => did.push("timer"), 0);
    for (const untilMs = performance.now() + 2; performance.now() < untilMs;);
  }, () => {});
  assertEquals(did, ["serve", "timer", "serve", "timer"]);
});

testOnLoopback("acceptAll() hands over every connection", async () => {
  const listener = Deno.listen({ hostname: HOST, port: 0 });
  const served: Deno.TcpConn[] = [];
  const ended = acceptAll(listener, (connection) => served.push(connection), () => {});
  const clients = await Promise.all(
    Array.from({ length: 5 }, () => Deno.connect({ hostname: HOST, port: listener.addr.port })),
  );
  await until(() => served.length === 5, "five connections are served");
  listener.close();
  await ended;
  for (const connection of [...clients, ...served]) connection.close();
});
