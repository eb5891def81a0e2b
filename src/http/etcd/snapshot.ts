/**
 * `Maintenance/Snapshot`, which serves `etcdctl snapshot save`.
 *
 * @module
 */
import { encodeEtcdSnapshot, type SnapshotChunk } from "../../etcd_snapshot/mod.ts";
import * as pb from "./etcd_pb.ts";
import { defineMethod } from "./method.ts";

/** Other snapshots wait for this one, so a client that has stopped reading must not keep its turn. */
const MAX_STALL_MS = 60_000;
const BUFFERED_CHUNKS = 8;

export const SNAPSHOT = defineMethod({
  name: "Maintenance/Snapshot",
  paths: ["maintenance/snapshot"],
  input: pb.EmptyRequestSchema,
  output: pb.SnapshotResponseSchema,
  async serve(stream, { etcd, principal }) {
    const { timers } = principal.store.replica;
    const chunks: SnapshotChunk[] = [];
    const ended = new AbortController();
    stream.onEnd = () => ended.abort();
    // Not charged to a pool, because a node writes one snapshot at a time.
    stream.take = () => chunks[0] && { responses: [{ ...chunks.shift() }], chargedBytes: 0 };
    const onStall = () => stream.request.abort(`snapshot unread for ${MAX_STALL_MS / 1_000} s`);
    await stream.readRequests().next();
    await etcd.exportState(encodeEtcdSnapshot, ended.signal, async (chunk) => {
      if (chunk === undefined || (chunks.push(chunk) < BUFFERED_CHUNKS && chunk.remainingBytes > 0)) return;
      stream.wake();
      await stream.until(() => chunks.length === 0).finally(timers.after(MAX_STALL_MS, onStall));
    });
    stream.end();
  },
});
