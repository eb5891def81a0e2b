/**
 * The address that a node gives for itself in each message, so that the others find it after it has moved.
 *
 * @module
 */
import type { PeerEnvelope } from "../../../packraft/mod.ts";
import { isAnyAddress, isHeardAt } from "../../config/addresses/mod.ts";
import type { MemberAddress } from "../../raft/mod.ts";
import type { NodeAddresses } from "../lifecycle/node_addresses.ts";

type SaidAddress = Pick<PeerEnvelope, "host" | "peerPort" | "addressIndex">;

/** Finds the address for a node that hears what `isHeardAt` says, in the configurations of its log. */
export type ClaimAddress = (
  isHeardAt: (address: MemberAddress) => boolean,
) => { readonly address: MemberAddress; readonly index: number } | undefined;

export class OwnAddress {
  readonly #foundAt: MemberAddress;
  readonly #isHeardAt: (address: MemberAddress) => boolean;
  readonly #claim: ClaimAddress;
  /** The last answer, and the host from which it was made: it hardly ever changes. */
  #last: SaidAddress & { readonly of: string } | undefined;

  constructor({ listensAt, foundAt = listensAt }: NodeAddresses, claim: ClaimAddress) {
    // A node that listens on all interfaces is reachable wherever the others look for it. Any other is where the file
    // says.
    const ears = isAnyAddress(listensAt.host) ? listensAt : foundAt;
    this.#foundAt = foundAt;
    this.#isHeardAt = (address) => isHeardAt(address, ears);
    this.#claim = claim;
  }

  /** The address to say now: from a configuration, or where the node listens. */
  get said(): SaidAddress {
    const claimed = this.#claim(this.#isHeardAt);
    const { host, peerPort } = claimed?.address ?? this.#foundAt;
    const addressIndex = claimed?.index ?? 0;
    const last = this.#last;
    if (last?.of === host && last.peerPort === peerPort && last.addressIndex === addressIndex) return last;
    this.#last = { of: host, host: isAnyAddress(host) ? "" : host, peerPort, addressIndex };
    return this.#last;
  }
}
