/**
 * The addresses of members: as text, compared, and checked. Consensus carries them without reading them, and asks here.
 *
 * @module
 */
import type { AddressBook, Member, MemberAddress, NodeId, Obstacle } from "../../raft/mod.ts";
import { isAnyAddress } from "./wildcard_address.ts";
import { plainHostOf } from "./host_normalization.ts";

export function shownAddress({ host, peerPort, clientPort }: MemberAddress): string {
  return `${host.includes(":") ? `[${host}]` : host}:${peerPort}:${clientPort}`;
}

/** Whether whoever listens at `listensAt` hears what is sent to `address` by its peers. */
export function isHeardAt(address: MemberAddress, listensAt: MemberAddress): boolean {
  return address.peerPort === listensAt.peerPort &&
    (address.host === listensAt.host || isAnyAddress(listensAt.host));
}

/** The other doors of a member are its own affair, but for this: whether they have changed. */
function hasSameEndpoints(a: MemberAddress, b: MemberAddress): boolean {
  return JSON.stringify(a.endpoints ?? []) === JSON.stringify(b.endpoints ?? []);
}

export function isSameAddress(a: MemberAddress, b: MemberAddress): boolean {
  return a.host === b.host && a.peerPort === b.peerPort && a.clientPort === b.clientPort;
}

/** What consensus asks about addresses. */
export const ADDRESS_BOOK: AddressBook = {
  show: shownAddress,
  isSame: (a, b) => isSameAddress(a, b) && hasSameEndpoints(a, b),
  problemOf: problemOfAddress,
};

function problemOfAddress(
  address: MemberAddress,
  node: NodeId,
  members: readonly Member[],
): Obstacle | undefined {
  const { host, peerPort, clientPort } = address;
  if (host === "" || peerPort === 0 || clientPort === 0 || peerPort === clientPort) {
    const detail = `${
      shownAddress(address)
    } is not an address; give HOST:PEER:CLIENT with two different ports`;
    return { code: "badAddress", detail };
  }
  if (isAnyAddress(host)) {
    const detail = `${shownAddress(address)} is every address of a machine, so that each node would find ` +
      "itself there; give the one at which the others find it";
    return { code: "everyAddress", detail };
  }
  const ports = [peerPort, clientPort];
  const other = members.find((member) =>
    member.id !== node && plainHostOf(member.host) === plainHostOf(host) &&
    (ports.includes(member.peerPort) || ports.includes(member.clientPort))
  );
  if (other === undefined) return undefined;
  const detail = `${shownAddress(address)} is taken: node ${other.id} is at ${
    shownAddress(other)
  }; give other ports`;
  return { code: "addressTaken", detail };
}
