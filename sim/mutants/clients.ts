/**
 * Bugs in the client's retry policy and message handling.
 *
 * @module
 */
import { appendPacket, ByteWriter, type ClientRequest, type ClientResponse } from "../../packraft/mod.ts";
import { type Attempt, type Decision, RetryPolicy } from "../../src/client/routing/retry_policy.ts";
import type { EventPlatform, EventStream } from "../../src/client/transport/event_platform.ts";
import type { ServerAddress } from "../../src/client/transport/platform.ts";
import type { ClientHooks, Mutant } from "../mutant.ts";
import { decodePackets } from "../workload/raw_client.ts";
import { withOverrides } from "./platforms.ts";

/**
 * Returns hooks that replace the client's retry policy with `policy`. Its argument `decide` is the correct
 * policy.
 */
function withRetryPolicy(
  policy: (attempt: Attempt, decide: (attempt: Attempt) => Decision, server: ServerAddress) => Decision,
): ClientHooks {
  return {
    Policy: class extends RetryPolicy {
      override after(server: ServerAddress, attempt: Attempt): Decision {
        return policy(attempt, (changed) => super.after(server, changed), server);
      }
    },
  };
}

interface Rewrites {
  readonly request?: (request: ClientRequest) => ClientRequest;
  readonly response?: (response: ClientResponse, to: ClientRequest["type"] | undefined) => ClientResponse;
}

/**
 * Returns hooks that rewrite a client's requests and responses. `createRewrites` is called once per client.
 */
function withRewrites(createRewrites: (platform: EventPlatform) => Rewrites): ClientHooks {
  return {
    platform(platform) {
      const changes = createRewrites(platform);
      return withOverrides(platform, {
        connect: (host, port, { onConnect, onError }) =>
          platform.connect(host, port, {
            onConnect: (stream) => onConnect(changedStream(stream, changes)),
            onError,
          }),
      });
    },
  };
}

/**
 * Wraps a client's stream so that its requests and responses are rewritten. Assumes that each read and write
 * consists of whole frames, which holds for the short messages of simulated clients.
 */
function changedStream(stream: EventStream, { request, response }: Rewrites): EventStream {
  const requestTypes = new Map<string, ClientRequest["type"]>();
  let buffer: Uint8Array = new Uint8Array();
  const changed = (bytes: Uint8Array) => {
    const frames = new ByteWriter();
    for (const packet of decodePackets(bytes)) {
      if (packet.family === "request") {
        requestTypes.set(packet.envelope.transactionId, packet.message.type);
        appendPacket(frames, { ...packet, message: request?.(packet.message) ?? packet.message });
      } else if (packet.family === "response") {
        const to = requestTypes.get(packet.envelope.transactionId);
        appendPacket(frames, { ...packet, message: response?.(packet.message, to) ?? packet.message });
      }
    }
    return frames.view();
  };
  const changedInBuffer = (byteCount: number) => {
    const bytes = changed(buffer.subarray(0, byteCount));
    buffer.set(bytes);
    return bytes.length;
  };
  return {
    start: (events) =>
      stream.start({
        onRead: (byteCount) => events.onRead(byteCount === null ? null : changedInBuffer(byteCount)),
        onWritten: (bytesLeft) => events.onWritten(bytesLeft),
        onError: (reason) => events.onError(reason),
      }),
    read: (into) => stream.read(buffer = into),
    write: (bytes) => stream.write(changed(bytes)),
    close: () => stream.close(),
  };
}

function withNewIdForRetries(platform: EventPlatform): Rewrites {
  const sent = new Set<string>();
  return {
    request(request) {
      if (!("sequence" in request)) return request;
      const write = `${request.clientId.toHex()}/${request.sequence}`;
      if (sent.has(write)) {
        return { ...request, clientId: platform.randomBytes(16), sequence: 1, acknowledgedUpTo: 0 };
      }
      sent.add(write);
      return request;
    },
  };
}

function isRedirect(attempt: Attempt): boolean {
  return attempt.kind === "responded" && attempt.response.type === "RedirectResponse";
}

export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: "retry-with-new-id",
    summary: "a client retries a write under a new id",
    origin: "any retry loop around a call that generates its own id",
    client: withRewrites(withNewIdForRetries),
  },
  {
    name: "timeout-means-not-applied",
    summary: "a client reports a timed-out write as not applied",
    origin: "a timeout mistaken for a rejection",
    client: withRetryPolicy((attempt, decide) =>
      decide(attempt.kind === "noResponse" ? { ...attempt, kind: "unreachable" } : attempt)
    ),
    scenario: "outcome-unknown",
  },
  {
    name: "redirect-means-done",
    summary: "a client treats a redirect as a successful put",
    origin: "a client that only checks whether the response is an error",
    client: withRewrites(() => ({
      response: (response, to) =>
        response.type === "RedirectResponse" && to === "PutRequest"
          ? { type: "PutResponse", index: 1 }
          : response,
    })),
  },
  {
    name: "redirect-ignored",
    summary: "a client ignores redirects and only tries its configured servers",
    origin: "a client written for static membership",
    client: withRetryPolicy((attempt, decide) =>
      decide(isRedirect(attempt) ? { kind: "unreachable", reason: "not the leader" } : attempt)
    ),
    scenario: "leader-has-moved",
  },
  {
    name: "retries-at-one-node",
    summary: "a client keeps retrying an unresponsive node and never fails over",
    origin: "a connection pool that reconnects automatically",
    client: withRetryPolicy((attempt, decide, server) => {
      const decision = decide(attempt);
      return attempt.kind === "responded" ? decision : { kind: "pause", pauseMs: 20, server };
    }),
    scenario: "leader-is-gone",
  },
  {
    name: "retries-without-backoff",
    summary: "a client that finds no leader retries without backoff",
    origin: "a retry storm that starved an election of CPU",
    client: withRetryPolicy((attempt, decide) => {
      const decision = decide(attempt);
      return decision.kind === "pause" ? { kind: "try", server: decision.server } : decision;
    }),
    scenario: "leader-is-gone",
  },
  {
    name: "batched-puts-share-value",
    summary: "all puts in a batch get the value of the first",
    origin: "a buffer reused before its frame was sent",
    client: withRewrites(() => ({
      request: (request) =>
        request.type === "PutManyRequest"
          ? {
            ...request,
            entries: request.entries.map((entry, _, [first = entry]) => ({ ...entry, value: first.value })),
          }
          : request,
    })),
  },
];
