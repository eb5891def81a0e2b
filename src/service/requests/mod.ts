/**
 * The synchronous part of the service, which every node runs: its own callers' requests, and forwarded writes.
 *
 * @module
 */
export { type LocalNode, LocalRequests, type Requester } from "./local_requests.ts";
export { Proposals, type ProposalsHost, type WriteOutcome } from "./proposals.ts";
