/**
 * Reads and writes the files of `etcdctl snapshot save`. See `docs/internals/design/etcd.md`.
 *
 * @module
 */
export { EtcdSnapshotError } from "./format.ts";
export { type EtcdSnapshot, readEtcdSnapshot } from "./reader.ts";
export { encodeEtcdSnapshot, type SnapshotChunk } from "./writer.ts";
