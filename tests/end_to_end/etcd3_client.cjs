// Uses npm's etcd3 on one node until the file "stop" exists. It prints a line for each write.
const assert = require("node:assert");
const fs = require("node:fs");
const process = require("node:process");
const { setTimeout: sleep } = require("node:timers/promises");
const { Etcd3 } = require(`${process.cwd()}/node_modules/etcd3`);

async function main() {
  const client = new Etcd3({
    hosts: process.argv[2],
    credentials: { rootCertificate: fs.readFileSync("tls/ca.pem") },
    auth: { username: "app", password: fs.readFileSync("app.token", "utf8").trim() },
  }).namespace(`${process.pid}/`);
  const versions = [];
  (await client.watch().key("counter").create()).on("put", ({ version }) => versions.push(Number(version)));
  const lease = client.lease(10);
  await lease.put("alive").value("yes");
  let count = 0;
  await client.lock("lock").do(async () => {
    await Promise.all(Array.from({ length: 8 }, async () => {
      while (!fs.existsSync("stop")) {
        await client.put("counter").value("");
        console.log(++count);
      }
    }));
    await assert.rejects(client.lock("lock").acquire());
  });
  // A key's version counts its writes, so it shows one that was lost or applied twice.
  assert((await client.if("counter", "Version", "==", count).commit()).succeeded);
  while (versions.length < count) await sleep(10);
  assert.deepEqual(versions, Array.from({ length: count }, (_, i) => i + 1));
  await lease.keepaliveOnce();
  assert.equal(await client.get("alive"), "yes");
  await lease.revoke();
  assert.equal(await client.get("alive"), null);
  process.exit(0);
}

main();
