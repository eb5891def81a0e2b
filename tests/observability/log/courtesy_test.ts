/** The classroom preset has a courteous phrase for every message. */
import { assert, assertEquals } from "@std/assert";
import { isProposalMessage, KEY_VALUE_NAME, type PeerMessage } from "../../../packraft/mod.ts";
import { encodeQuery } from "../../../src/calls/mod.ts";
import { politePeerMessage, politeRequest, politeResponse } from "../../../src/observability/log/courtesy.ts";
import { VALID_VECTORS } from "../../support/packraft/vectors.ts";

for (const { name, packet } of VALID_VECTORS) {
  if (isProposalMessage(packet.message)) continue; // logged as the request that it carries
  Deno.test(`there is a courteous phrase for ${name}`, () => {
    const phrase = packet.family === "peer"
      ? politePeerMessage(packet.message as PeerMessage)
      : packet.family === "request"
      ? politeRequest(packet.message)
      : politeResponse(packet.message);
    assert(/^\S.{3,}\S$/s.test(phrase), phrase);
  });
}

Deno.test("keeps the tone of the original systems", () => {
  const vote = { term: 3, lastLogIndex: 9, lastLogTerm: 2 };
  const response = { term: 3, requestTerm: 3, voteGranted: false, configurationIndex: 0 };
  const messages: [PeerMessage, string][] = [
    [{ type: "RequestVoteRequest", ...vote, isTransfer: false }, "Can I count on your vote in term 3?"],
    [
      { type: "RequestVoteResponse", candidateIncarnation: 0, ...response, rejection: "alreadyVoted" },
      "I'm sorry, I have already voted for another node in this term.",
    ],
  ];
  for (const [message, phrase] of messages) assertEquals(politePeerMessage(message), phrase);
  assertEquals(politeResponse({ type: "PutResponse", index: 4 }), "Aye aye, cap'n!");
  assertEquals(
    politeResponse({ type: "RedirectResponse", leader: 2, host: "h", clientPort: 1 }),
    "I am not the leader. The last leader I heard from is node 2.",
  );
});

Deno.test("names a store query instead of printing its bytes", () => {
  const query = encodeQuery("read", { database: "", ranges: [] });
  assertEquals(
    politeRequest({ type: "QueryRequest", mode: "any", machine: KEY_VALUE_NAME, query }),
    'Would you answer the query "read", please?',
  );
});
