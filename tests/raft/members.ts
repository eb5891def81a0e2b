/**
 * Builders for configurations and membership changes.
 *
 * @module
 */
import { assert } from "@std/assert";
import { encodeMembership, type Entry, type Member } from "../../packraft/mod.ts";
import type { Configuration, MemberAddress, MemberChange, NodeId } from "../../src/raft/mod.ts";
import { initialConfiguration } from "../support/raft/harness.ts";

/** The address that {@linkcode initialConfiguration} assigns to a node. */
export function addressOf(id: NodeId): MemberAddress {
  const [member] = initialConfiguration([id]).members;
  assert(member !== undefined);
  const { host, peerPort, clientPort } = member;
  return { host, peerPort, clientPort };
}

export function register(id: NodeId, address = addressOf(id)): MemberChange {
  return { kind: "register", id, address };
}

export function deregister(id: NodeId): MemberChange {
  return { kind: "deregister", id };
}

export function move(id: NodeId, address: MemberAddress): MemberChange {
  return { kind: "move", id, address };
}

/** A configuration entry, with `change` applied to each member. */
export function configurationEntry(
  index: number,
  term: number,
  voters: readonly NodeId[],
  learners: readonly NodeId[] = [],
  change: (member: Member) => Member = (member) => member,
  hasAddresses = true,
): Entry {
  const members = initialConfiguration(voters, learners).members.map(change);
  return {
    index,
    term,
    kind: "configuration",
    data: encodeMembership({ clusterUid: "", hasAddresses, members }),
  };
}

/** The configuration that the corresponding {@linkcode membersEntry} produces. */
export function configurationAt(
  index: number,
  term: number,
  voters: readonly NodeId[],
  learners: readonly NodeId[] = [],
): Configuration {
  return { ...initialConfiguration(voters, learners), hasAddresses: true, index, term };
}

/** Formats member ids, marking learners with `?`: `1 2 3 4?`. */
export function formatMemberIds({ members }: Pick<Configuration, "members">): string {
  return members.map(({ id, role }) => role === "voter" ? `${id}` : `${id}?`).join(" ");
}
