/**
 * Formats, compares and validates member addresses, which are opaque to the Raft core.
 *
 * @module
 */
import type { AddressBook, Member, MemberAddress, NodeId, RejectionDetail } from "../../raft/mod.ts";
import { isWildcardAddress } from "./wildcard_address.ts";
import { formatHost, normalizeHost } from "./host_normalization.ts";

export function formatMemberAddress({ host, peerPort, clientPort }: MemberAddress): string {
  return `${formatHost(host)}:${peerPort}:${clientPort}`;
}

/**
 * Formats an address as `HOST:PEER:CLIENT`, followed by `:HTTP` if there is an HTTP port. This is the form in
 * which a member is registered.
 */
export function formatFullAddress(address: MemberAddress, httpPort = findHttpPort(address)): string {
  return formatMemberAddress(address) + (httpPort === undefined ? "" : `:${httpPort}`);
}

export function findHttpPort(address: MemberAddress | undefined): number | undefined {
  return address?.endpoints?.find(({ name }) => name === "http")?.port;
}

/** Whether a node bound to `bindAddress` receives peer traffic sent to `address`. */
export function isReachableAt(address: MemberAddress, bindAddress: MemberAddress): boolean {
  return address.peerPort === bindAddress.peerPort &&
    (address.host === bindAddress.host || isWildcardAddress(bindAddress.host));
}

/**
 * Whether two addresses have the same additional endpoints, such as the HTTP port. These are never validated
 * here, only compared to detect changes.
 */
function hasSameEndpoints(a: MemberAddress, b: MemberAddress): boolean {
  return JSON.stringify(a.endpoints ?? []) === JSON.stringify(b.endpoints ?? []);
}

export function isSameAddress(a: MemberAddress, b: MemberAddress): boolean {
  return a.host === b.host && a.peerPort === b.peerPort && a.clientPort === b.clientPort;
}

/** The address operations injected into the Raft core. */
export const ADDRESS_BOOK: AddressBook = {
  format: formatMemberAddress,
  isSame: (a, b) => isSameAddress(a, b) && hasSameEndpoints(a, b),
  validate: validateAddress,
};

function validateAddress(
  address: MemberAddress,
  node: NodeId,
  members: readonly Member[],
): RejectionDetail | undefined {
  const { host, peerPort, clientPort } = address;
  if (host === "" || peerPort === 0 || clientPort === 0 || peerPort === clientPort) {
    const detail = `invalid address ${
      formatMemberAddress(address)
    }; expected HOST:PEER:CLIENT with two different ports`;
    return { code: "badAddress", detail };
  }
  if (isWildcardAddress(host)) {
    const detail = `${
      formatMemberAddress(address)
    } is a wildcard address; use one that other nodes can reach`;
    return { code: "wildcardAddress", detail };
  }
  const ports = [peerPort, clientPort];
  const other = members.find((member) =>
    member.id !== node && normalizeHost(member.host) === normalizeHost(host) &&
    (ports.includes(member.peerPort) || ports.includes(member.clientPort))
  );
  if (other === undefined) return undefined;
  const detail = `${formatMemberAddress(address)} conflicts with node ${other.id} ` +
    `at ${formatMemberAddress(other)}; use different ports`;
  return { code: "addressTaken", detail };
}
