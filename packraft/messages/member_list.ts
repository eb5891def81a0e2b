/**
 * The codec for the payload of `configuration` entries.
 *
 * @module
 */
import { ByteReader } from "../bytes/byte_reader.ts";
import { ByteWriter } from "../bytes/byte_writer.ts";
import { PackraftError } from "../errors.ts";
import { MEMBERSHIP, type Membership } from "./records.ts";

/** Encodes the payload of a `configuration` entry. */
export function encodeMembership(membership: Membership): Uint8Array {
  const writer = new ByteWriter(64 + 32 * membership.members.length);
  MEMBERSHIP.write(writer, membership);
  return writer.finish();
}

/**
 * Decodes the payload of a `configuration` entry.
 *
 * @throws {PackraftError} if the data is malformed or the member ids are not ascending
 */
export function decodeMembership(data: Uint8Array): Membership {
  const reader = new ByteReader(data);
  const membership = MEMBERSHIP.read(reader);
  const { members } = membership;
  if (reader.remaining > 0) {
    throw new PackraftError("trailingBytes", `members are followed by ${reader.remaining} B`);
  }
  for (const [at, { id }] of members.entries()) {
    if (id > (members[at - 1]?.id ?? 0)) continue;
    throw new PackraftError(
      "invalidValue",
      `member id ${id} must be greater than ${members[at - 1]?.id ?? 0}`,
    );
  }
  return membership;
}
