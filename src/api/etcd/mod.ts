/**
 * etcd's v3 API, over gRPC and etcd's JSON gateway (docs/internals/design/etcd.md).
 *
 * @module
 */
export { EtcdGateway } from "./gateway.ts";
