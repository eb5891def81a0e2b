/**
 * Validates and compares member addresses.
 *
 * @module
 */
import { MAX_PORT, type Member, type MemberAddress } from "../../packraft/mod.ts";
import { checkHost, checkWhole } from "./options.ts";

export function checkAddress({ host, peerPort, clientPort }: MemberAddress): void {
  checkHost("host", host);
  checkWhole("peerPort", peerPort, 1, MAX_PORT);
  checkWhole("clientPort", clientPort, 1, MAX_PORT);
}

/** Whether a member has this address. */
export function isAt(
  member: Member | undefined,
  { host, peerPort, clientPort, endpoints = [] }: MemberAddress,
): boolean {
  return member?.host === host && member.peerPort === peerPort && member.clientPort === clientPort &&
    JSON.stringify(member.endpoints ?? []) === JSON.stringify(endpoints);
}
