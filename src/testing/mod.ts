/**
 * What applications' tests use: temporary clusters, and a conformance kit for state machines
 * (`conformance/`). This module is the part that also runs on Node. See {@linkcode startTestCluster}.
 *
 * @module
 */
export { TestClusterError } from "./controlled_node.ts";
export {
  startTestCluster,
  type TestCluster,
  type TestClusterOptions,
  type TestNode,
} from "./test_cluster.ts";
