// Stores shared application settings in drafty. Runs in Node, Bun and Deno:
//
//     npm install ../../build/npm   # after `deno task package` in the repository root
//     node settings.js 127.0.0.1:9001 greeting "good morning"
//     bun settings.js 127.0.0.1:9001 greeting
//     deno run --allow-net settings.js 127.0.0.1:9001
//
// These commands set a value, print it, and list all settings.
import process from "node:process";
import { ClientError, connect } from "@drafty/drafty/client";

const PREFIX = "settings/";
const [address = "127.0.0.1:9001", name, value] = process.argv.slice(2);
if (address.startsWith("-")) {
  console.error("usage: settings.js HOST:PORT[,HOST:PORT...] [NAME [VALUE]]");
  process.exit(2);
}

let client;
try {
  // One address is enough to find the leader. Pass them all to tolerate a node being down.
  client = await connect(address);
  if (value !== undefined) {
    const { version } = await client.put(PREFIX + name, value, { signal: AbortSignal.timeout(10_000) });
    console.log(`${name} is set: version ${version}`);
  } else if (name !== undefined) {
    const entry = await client.get(PREFIX + name);
    console.log(entry === undefined ? `${name} is not set` : entry.text);
  } else {
    for await (const { keyText, text } of client.list({ prefix: PREFIX })) {
      console.log(`${keyText.slice(PREFIX.length)} = ${text}`);
    }
  }
} catch (error) {
  if (!(error instanceof ClientError)) throw error;
  // Unless this flag is set, a failed write was definitely not applied.
  const advice = error.mayHaveTakenEffect ? " (read the setting to check whether it was written)" : "";
  console.error(error.message + advice);
  process.exitCode = 1;
} finally {
  client?.close(); // an open connection keeps the program running
}
