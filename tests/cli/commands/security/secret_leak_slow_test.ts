/** Searches for leaks of a token and the nodes' private keys while real processes are using them. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { createPrivateKey } from "node:crypto";
import { TlsFiles } from "../../../support/tls_files.ts";
import { LocalCluster } from "../../../../src/cli/commands/demo/local_cluster.ts";
import { RpcClient } from "../../../../src/client/mod.ts";
import { programCommand } from "../../../support/processes/program.ts";
import { pause } from "../../../support/loopback.ts";
import { permitted, run } from "../../../support/cli/capture.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/secret_leak_slow.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("net", "read", "write", "run");
const TIMEOUT_MS = 60_000;

/** Returns the PIDs whose /proc file contains the secret, skipping this process and unreadable ones. */
function processFilesWith(secret: string, file: "cmdline" | "environ"): string[] {
  return [...Deno.readDirSync("/proc")].map(({ name }) => name)
    .filter((name) => /^\d+$/.test(name) && name !== `${Deno.pid}`)
    .flatMap((pid) => {
      try {
        return Deno.readTextFileSync(`/proc/${pid}/${file}`).includes(secret) ? [pid] : [];
      } catch {
        return []; // exited, or owned by another user
      }
    });
}

function filesWith(secret: string | Uint8Array, folder: string): string[] {
  const bytes = typeof secret === "string" ? new TextEncoder().encode(secret) : secret;
  return [...Deno.readDirSync(folder)].flatMap(({ name, isDirectory }) => {
    const path = `${folder}/${name}`;
    if (isDirectory) return filesWith(secret, path);
    return indexOf(Deno.readFileSync(path), bytes) < 0 ? [] : [path];
  });
}

function indexOf(all: Uint8Array, part: Uint8Array): number {
  for (let at = all.indexOf(part[0] ?? 0); at >= 0; at = all.indexOf(part[0] ?? 0, at + 1)) {
    if (part.every((byte, i) => all[at + i] === byte)) return at;
  }
  return -1;
}

Deno.test({
  name: named(
    "secrets do not leak into logs, errors, argv, the environment, HTTP responses, data directories or exports",
  ),
  ignore: !isAllowed || Deno.build.os !== "linux",
  async fn() {
    const folder = Deno.makeTempDirSync({ prefix: "drafty-planted-" });
    const lines: string[] = [];
    const tls = new TlsFiles(folder);
    await tls.addCa();
    await tls.issueNodeCertificates(3);
    const cluster = new LocalCluster(folder, 3, programCommand, {
      tables: tls.table,
      onLine: (line) => lines.push(line),
    });
    const print = async (...args: string[]) => {
      const { out, err } = await run(...args);
      return out + err;
    };
    try {
      const config = `${folder}/cluster.toml`;
      const text = Deno.readTextFileSync(config).replace("[cluster]\n", "[cluster]\nlog_messages = true\n");
      Deno.writeTextFileSync(config, text);
      const added = await run("token", "add", "operator", "--role", "admin", "--config", config);
      const token = added.out.trim();
      assertMatch(token, /^drafty_[\w-]{43}$/);
      const tokenFile = `${folder}/operator.token`;
      Deno.writeTextFileSync(tokenFile, token, { mode: 0o600 });

      for (const { address } of cluster.nodes) cluster.start(address.id);
      const [node] = cluster.nodes;
      assert(node !== undefined);
      using client = new RpcClient({
        servers: cluster.servers,
        token,
        tls: { ca: tls.ca },
        timeoutMs: TIMEOUT_MS,
      });
      await client.put("k", "v");
      const authArgs = ["--config", config, "--token-file", tokenFile];
      const watching = programCommand(["client", "watch", "k", ...authArgs]);
      await using watcher = new Deno.Command(watching.program, {
        args: [...watching.args],
        stdin: "null",
        stdout: "piped",
        stderr: "null",
      }).spawn();
      const headers = { authorization: `Bearer ${token}`, accept: "text/html,*/*" };
      using http = Deno.createHttpClient({ caCerts: [tls.ca] });
      const url = `https://localhost:${node.address.httpPort}`;
      const pages = ["/", "/v1/overview", "/v1/status", "/metrics", "/recent", "/readyz", "/nowhere"].map(
        async (path) => {
          return await (await fetch(`${url}${path}`, { headers, client: http })).text();
        },
      );
      const wrong = `${folder}/wrong.token`;
      Deno.writeTextFileSync(wrong, `${token}x`);
      const printed = await Promise.all([
        print("client", "get", "k", ...authArgs),
        print("client", "put", "k", "w", "--config", config, "--token-file", wrong),
        ...pages,
        print("client", "status", ...authArgs),
        print("client", "export", `${folder}/all.jsonl`, ...authArgs),
        print("explain", ...authArgs),
        print("token", "list", "--config", config),
      ]);
      assertMatch(printed[0] ?? "", /^v\n/);
      golden("invalid-token", printed[1] ?? "");
      Deno.removeSync(wrong);
      // The first event proves that the watcher is running and has sent its token.
      const firstEvent = watcher.stdout.getReader().read();
      for (let received = false; !received;) {
        await client.put("k", "w");
        received = await Promise.race([firstEvent.then(() => true), pause(100).then(() => false)]);
      }

      const outputs = { lines, printed, client: Deno.inspect(client, { depth: 20, showHidden: true }) };
      assert(lines.some((line) => line.includes("client-request")), lines.join("\n"));
      const assertOnlyIn = (files: string[], secret: string) => {
        assertEquals(JSON.stringify(outputs).includes(secret), false);
        assertEquals([processFilesWith(secret, "cmdline"), processFilesWith(secret, "environ")], [[], []]);
        assertEquals(filesWith(secret, folder), files);
      };
      assertOnlyIn([tokenFile], token);
      for (const { address } of cluster.nodes) {
        const keyFile = `${folder}/tls/node-${address.id}.key`;
        const pem = Deno.readTextFileSync(keyFile);
        // Search for a single line, because logs escape newlines. The private scalar starts in this one.
        assertOnlyIn([keyFile], pem.split("\n")[1] ?? "");
        // A parsed key would leak in other encodings.
        const { d = "" } = createPrivateKey(pem).export({ format: "jwk" });
        const number = Uint8Array.fromBase64(d, { alphabet: "base64url" });
        for (const text of [d, number.toHex()]) assertOnlyIn([], text);
        assertEquals(filesWith(number, folder), []);
      }
    } finally {
      await cluster.killAll();
      Deno.removeSync(folder, { recursive: true });
    }
  },
});
