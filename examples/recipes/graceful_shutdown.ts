import { once } from "node:events";
import process from "node:process";
import { createClient } from "@drafty/drafty/client";

/**
 * Runs until SIGTERM or SIGINT, or until a part fails. It then finishes its jobs and gives up its leadership, and
 * only then closes the client. `name` names the service's settings, queue and election.
 */
export async function serve(servers: string[], name: string, send: (to: string) => unknown) {
  const stop = new AbortController();
  const { signal } = stop;
  process.on("SIGTERM", () => stop.abort());
  process.on("SIGINT", () => stop.abort()); // from Ctrl-C and PM2
  const client = createClient(servers);
  const followConfig = async () => {
    // `initial` delivers the current keys first, and lets the watch recover if its changes were compacted.
    for await (const { keyText } of client.watch({ prefix: `config/${name}/` }, { initial: true, signal })) {
      console.log(keyText);
    }
  };
  const followLeader = async () => {
    for await (const leader of client.observe(name, { signal })) console.log("leader:", leader?.text);
  };
  const parts = [
    followConfig(),
    followLeader(),
    client.queue<string>(name).listen(send, { signal }),
    client.elect(name, (lock) => once(lock.signal, "abort"), { signal, value: `pid ${process.pid}` }),
  ];
  try {
    await Promise.all(parts);
  } finally {
    stop.abort();
    await Promise.allSettled(parts);
    await client.close();
  }
}

if (import.meta.main) await serve(process.argv.slice(2), "mailer", (to) => console.log("welcome,", to));
