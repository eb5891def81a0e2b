/**
 * Temporary clusters for application tests, in Deno and Node. See {@linkcode startTestCluster}.
 *
 * @module
 */
export { TestClusterError } from "./node_process.ts";
export {
  startTestCluster,
  type TestCluster,
  type TestClusterOptions,
  type TestNode,
} from "./test_cluster.ts";
