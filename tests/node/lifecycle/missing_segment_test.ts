/** The only voter has lost the end of its log. Nobody can give that back. */
import { assertEquals } from "@std/assert";
import { parseClusterConfig, type RunningNode, startNode } from "../../../node.ts";
import { hintOf } from "../../../src/cli/hints.ts";
import { RpcClient } from "../../../src/client/mod.ts";
import { freePorts } from "../../../src/platform/deno/net/free_ports.ts";
import type { Log } from "../../../src/observability/log/log.ts";
import { HOST, testOnLoopback } from "../loopback.ts";
import { readAll } from "../../client/raw_reads.ts";
import { redact } from "../redact.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/missing_segment.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const PAIRS = 5;

for (const [what, lostCount] of [["its last segment", 1], ["all its segments", Infinity]] as const) {
  testOnLoopback(
    `the only voter does not go on without ${what}, and does when the files are back`,
    async () => {
      const folder = Deno.makeTempDirSync({ prefix: "drafty-segment-" });
      const dataDirectory = `${folder}/1`;
      const [peerPort, port = 0] = freePorts(HOST, 2);
      const config = parseClusterConfig(
        "[storage]\nsegment_bytes = 4096\n" +
          `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = ${peerPort}\nclient_port = ${port}\n`,
        "the test",
      );
      let node: RunningNode | undefined;
      const start = async (log: Log = () => {}) =>
        node = await startNode({ config, node: 1, dataDirectory, log });
      try {
        using client = new RpcClient({ servers: [{ host: HOST, port }], timeoutMs: 20_000 });
        const first = await start();
        for (let i = 0; i < PAIRS; i++) await client.put(`k${i}`, new Uint8Array(3_000));
        await first.stop();
        const lost = [...Deno.readDirSync(dataDirectory)].map(({ name }) => name)
          .filter((name) => name.startsWith("log-")).sort().slice(-lostCount);
        for (const name of lost) Deno.renameSync(`${dataDirectory}/${name}`, `${folder}/${name}`);

        // A service manager starts it again, and that must not wear the refusal off.
        for (let starts = 0; starts < 2; starts++) {
          const leads = Promise.withResolvers<undefined>();
          const { ended } = await start((_, details) =>
            details?.fields?.to === "leader" && leads.resolve(undefined)
          );
          const error = (await Promise.race([ended, leads.promise]))?.error;
          assertEquals(error?.code, "missingSegment");
          golden("error", redact(error?.message ?? "", { folder, segment: lost.at(-1)! }));
          // The lost files may have named members that came later. To go on without them would split the cluster.
          golden("hint", redact((error && hintOf(error)) ?? "", { folder }));
        }

        for (const name of lost) Deno.renameSync(`${folder}/${name}`, `${dataDirectory}/${name}`);
        await start();
        assertEquals((await readAll(client)).length, PAIRS);
      } finally {
        await node?.stop();
        Deno.removeSync(folder, { recursive: true });
      }
    },
  );
}
