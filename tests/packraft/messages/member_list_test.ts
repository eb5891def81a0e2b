import { assert, assertEquals, assertThrows } from "@std/assert";
import { concat } from "@std/bytes";
import fc from "../../support/fast_check.ts";
import {
  ByteReader,
  decodeMembership,
  encodeMembership,
  MAX_CLUSTER_UID_BYTES,
  MAX_HOST_BYTES,
  MAX_MEMBERS,
  MAX_PORT,
  type Member,
  MEMBERS,
  MEMBERSHIP,
  type Membership,
  PackraftError,
  type PackraftErrorCode,
} from "../../../packraft/mod.ts";
import { arbitraryValues } from "../arbitraries.ts";
import { MEMBERSHIP_VECTORS, STALE_VECTOR, VALID_VECTORS } from "../../support/packraft/vectors.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/member_list.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const MEMBER: Member = {
  id: 1,
  host: "127.0.0.1",
  peerPort: 7001,
  clientPort: 9001,
  role: "voter",
  incarnation: 0,
  admission: 0,
};

/** Members that differ only in their ids. */
function membershipOf(...ids: number[]): Membership {
  return of(ids.map((id) => ({ ...MEMBER, id })));
}

function of(members: readonly Member[]): Membership {
  return { clusterUid: "", hasAddresses: false, members };
}

/** With an empty uid: the uid length, `hasAddresses` and the member count. */
const HEAD_BYTES = 3;

function assertRejected(data: Uint8Array, code: PackraftErrorCode, name: string): void {
  const error = assertThrows(() => decodeMembership(data), PackraftError);
  assertEquals(error.code, code);
  golden(name, error.message);
}

/** Valid member lists: ids are positive, unique and ascending. */
const MEMBER_LISTS = (arbitraryValues(MEMBERS.shape) as fc.Arbitrary<Member[]>).map((members) => {
  const byId = new Map(members.map((member) => [member.id, member]));
  byId.delete(0);
  return [...byId.values()].sort((a, b) => a.id - b.id);
});

Deno.test("any valid membership round-trips", async () => {
  let memberCount = 0;
  await fc.assert(fc.property(MEMBER_LISTS, (members) => {
    memberCount += members.length;
    assertEquals(decodeMembership(encodeMembership(of(members))), of(members));
  }));
  assert(memberCount > 100, `only ${memberCount} members were tried`);
});

Deno.test("the largest possible membership and the empty one round-trip", () => {
  const members = Array.from({ length: MAX_MEMBERS }, (_, i): Member => ({
    id: Number.MAX_SAFE_INTEGER - MAX_MEMBERS + 1 + i,
    host: "h".repeat(MAX_HOST_BYTES),
    peerPort: MAX_PORT,
    clientPort: MAX_PORT,
    role: i % 2 === 0 ? "voter" : "learner",
    incarnation: Number.MAX_SAFE_INTEGER,
    admission: Number.MAX_SAFE_INTEGER,
  }));
  const whole = { clusterUid: "f".repeat(MAX_CLUSTER_UID_BYTES), hasAddresses: true, members };
  assertEquals(decodeMembership(encodeMembership(whole)), whole);
  assertEquals(decodeMembership(encodeMembership(of([]))), of([]));
});

Deno.test("too many members are neither encoded nor decoded", () => {
  const ids = Array.from({ length: MAX_MEMBERS + 1 }, (_, i) => i + 1);
  const error = assertThrows(() => encodeMembership(membershipOf(...ids)), PackraftError);
  assertEquals([error.code, error.message], ["limitExceeded", "members: list of 17 exceeds 16"]);

  const sixteen = encodeMembership(membershipOf(...ids.slice(0, -1)));
  const one = encodeMembership(membershipOf(17)).subarray(HEAD_BYTES);
  assertRejected(
    concat([Uint8Array.of(0, 0, 17), sixteen.subarray(HEAD_BYTES), one]),
    "limitExceeded",
    "too-many-members",
  );
});

Deno.test("decodeMembership() rejects unsorted, duplicate and zero ids", () => {
  assertEquals(decodeMembership(encodeMembership(membershipOf(1, 2, 9))), membershipOf(1, 2, 9));
  assertRejected(encodeMembership(membershipOf(2, 1)), "invalidValue", "descending-ids");
  assertRejected(encodeMembership(membershipOf(1, 3, 2)), "invalidValue", "unsorted-ids");
  assertRejected(encodeMembership(membershipOf(4, 4)), "invalidValue", "duplicate-id");
  assertRejected(encodeMembership(membershipOf(0)), "invalidValue", "id-zero");
  assertRejected(encodeMembership(membershipOf(0, 1)), "invalidValue", "id-zero");
});

Deno.test("decodeMembership() rejects trailing bytes", () => {
  const data = encodeMembership(membershipOf(1, 2));
  assertRejected(concat([data, Uint8Array.of(0)]), "trailingBytes", "trailing-byte");
  assertRejected(concat([data, data]), "trailingBytes", "trailing-list");
  assertRejected(Uint8Array.of(0, 0, 0, 0, 0), "trailingBytes", "trailing-byte");
});

Deno.test("decodeMembership() rejects a list truncated at any offset", () => {
  const data = encodeMembership(membershipOf(1, 300));
  for (let length = 0; length < data.length; length++) {
    const error = assertThrows(() => decodeMembership(data.subarray(0, length)), PackraftError);
    // With very few bytes left, the count check fails first.
    assert(["truncated", "limitExceeded"].includes(error.code), `${length} B: ${error.code}`);
  }
});

Deno.test("decodeMembership() rejects an unknown role and names the field", () => {
  const data = encodeMembership(membershipOf(1));
  data[data.length - 5] = 2; // followed by incarnation, admission, endpoint count and level count
  assertRejected(data, "invalidValue", "unknown-role");
});

for (const { name, membership, bytes } of MEMBERSHIP_VECTORS) {
  Deno.test(`encodeMembership() and decodeMembership() agree with the vector: ${name}`, () => {
    assertEquals(encodeMembership(membership).toHex(), bytes.toHex(), STALE_VECTOR);
    assertEquals(decodeMembership(bytes), membership);
  });
}

Deno.test("the configuration entry in the vectors holds a valid membership", () => {
  const found = VALID_VECTORS.flatMap(({ packet: { message } }) =>
    message.type === "AppendEntriesRequest" ? message.entries : []
  ).filter(({ kind }) => kind === "configuration");
  assertEquals(found.map(({ data }) => decodeMembership(data).members.map(({ id }) => id)), [[1, 2, 3, 4]]);
});

Deno.test("all member lists in the vectors are sorted by id", () => {
  const lists = VALID_VECTORS.flatMap(({ packet: { message } }) => {
    if (message.type === "MembersResponse") return [message.members];
    if (message.type === "StatusResponse") return [message.configuration.members];
    return message.type === "RejoinResponse" ? message.configurations.map(({ members }) => members) : [];
  });
  assert(lists.length > 5);
  for (const members of lists) {
    const data = encodeMembership(of(members));
    assertEquals(decodeMembership(data), MEMBERSHIP.read(new ByteReader(data)));
  }
});
