/**
 * Bugs in the client: in what it decides after an attempt, and in what it sends and understands.
 *
 * @module
 */
import { appendPacket, ByteWriter, type ClientRequest, type ClientResponse } from "../../../packraft/mod.ts";
import { type Attempt, type Decision, RequestProgress } from "../../client/routing/retry_policy.ts";
import type { EventPlatform, EventStream } from "../../client/transport/event_platform.ts";
import type { ServerAddress } from "../../client/transport/platform.ts";
import type { ClientHooks, Mutant } from "../mutant.ts";
import { packetsIn } from "../workload/raw_client.ts";
import { withOther } from "./platforms.ts";

/** A client that decides otherwise. `decide` gives the right decision for an attempt. */
function deciding(
  instead: (attempt: Attempt, decide: (attempt: Attempt) => Decision, server: ServerAddress) => Decision,
): ClientHooks {
  return {
    Progress: class extends RequestProgress {
      override after(server: ServerAddress, attempt: Attempt): Decision {
        return instead(attempt, (changed) => super.after(server, changed), server);
      }
    },
  };
}

/** What a client sends, or understands, instead. */
interface Changes {
  readonly request?: (request: ClientRequest) => ClientRequest;
  readonly response?: (response: ClientResponse, to: ClientRequest["type"] | undefined) => ClientResponse;
}

/** A client that changes messages. `changesOf` is called once for each client. */
function changing(changesOf: (platform: EventPlatform) => Changes): ClientHooks {
  return {
    platform(platform) {
      const changes = changesOf(platform);
      return withOther(platform, {
        connect: (host, port, { opened, failed }) =>
          platform.connect(host, port, {
            opened: (stream) => opened(changedStream(stream, changes)),
            failed,
          }),
      });
    },
  };
}

/** Messages of a simulated client are short, and come whole. */
function changedStream(stream: EventStream, { request, response }: Changes): EventStream {
  const asked = new Map<string, ClientRequest["type"]>();
  let buffer: Uint8Array = new Uint8Array();
  const changed = (bytes: Uint8Array) => {
    const frames = new ByteWriter();
    for (const packet of packetsIn(bytes)) {
      if (packet.family === "request") {
        asked.set(packet.envelope.transactionId, packet.message.type);
        appendPacket(frames, { ...packet, message: request?.(packet.message) ?? packet.message });
      } else if (packet.family === "response") {
        const to = asked.get(packet.envelope.transactionId);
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
    begin: (events) =>
      stream.begin({
        came: (byteCount) => events.came(byteCount === null ? null : changedInBuffer(byteCount)),
        taken: (bytesLeft) => events.taken(bytesLeft),
        ended: (reason) => events.ended(reason),
      }),
    read: (into) => stream.read(buffer = into),
    write: (bytes) => stream.write(changed(bytes)),
    close: () => stream.close(),
  };
}

function withNewIdForRetries(platform: EventPlatform): Changes {
  const sent = new Set<string>();
  return {
    request(request) {
      if (!("sequence" in request)) return request;
      const write = `${request.clientId.toHex()}/${request.sequence}`;
      if (sent.has(write)) {
        return { ...request, clientId: platform.randomBytes(16), sequence: 1, answeredUpTo: 0 };
      }
      sent.add(write);
      return request;
    },
  };
}

function isRedirect(attempt: Attempt): boolean {
  return attempt.kind === "answered" && attempt.response.type === "RedirectResponse";
}

export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: "retry-is-another-write",
    summary: "a client sends a write again under a new id",
    origin: "every retry loop around a call that draws its own id",
    client: changing(withNewIdForRetries),
  },
  {
    name: "silence-means-not-done",
    summary: "a client that has heard no answer says that its write was not done",
    origin: "a timeout that was taken for a refusal",
    client: deciding((attempt, decide) =>
      decide(attempt.kind === "unanswered" ? { ...attempt, kind: "unreachable" } : attempt)
    ),
    scenario: "outcome-unknown",
  },
  {
    name: "redirect-means-done",
    summary: "a client takes a redirect for the word that its put is done",
    origin: "a client that only looks whether an answer is an error",
    client: changing(() => ({
      response: (response, to) =>
        response.type === "RedirectResponse" && to === "PutRequest"
          ? { type: "PutResponse", index: 1 }
          : response,
    })),
  },
  {
    name: "redirect-ignored",
    summary: "a client goes through its own list of servers, whichever one a node names",
    origin: "a client that was written for clusters whose members never change",
    client: deciding((attempt, decide) =>
      decide(isRedirect(attempt) ? { kind: "unreachable", reason: "it does not lead" } : attempt)
    ),
    scenario: "leader-has-moved",
  },
  {
    name: "retries-at-one-node",
    summary: "a client asks a node that does not answer again, and never another",
    origin: "a connection pool that reconnects by itself",
    client: deciding((attempt, decide, server) => {
      const decision = decide(attempt);
      return attempt.kind === "answered" ? decision : { kind: "pause", pauseMs: 20, server };
    }),
    scenario: "leader-is-gone",
  },
  {
    name: "retries-without-a-pause",
    summary: "a client that finds no leader asks again at once",
    origin: "clients that took the processors which an election needed",
    client: deciding((attempt, decide) => {
      const decision = decide(attempt);
      return decision.kind === "pause" ? { kind: "try", server: decision.server } : decision;
    }),
    scenario: "leader-is-gone",
  },
  {
    name: "one-value-for-a-frame",
    summary: "puts that travel together all get the value of the first",
    origin: "a buffer that was used again before the frame had left",
    client: changing(() => ({
      request: (request) =>
        request.type === "PutManyRequest"
          ? {
            ...request,
            pairs: request.pairs.map((pair, _, [first = pair]) => ({ ...pair, value: first.value })),
          }
          : request,
    })),
  },
];
