/**
 * Microbenchmarks of packraft on the messages of the read and write paths: `deno bench bench/codec_bench.ts`.
 *
 * `encode` allocates each frame, `append` writes into a reused buffer, and `decode` reads from 64 KiB chunks,
 * as on a busy socket. The checksum uses the native CRC-32, as a node does.
 *
 * @module
 */
import { crc32 as zlibCrc32 } from "node:zlib";
import {
  appendPacket,
  ByteWriter,
  crc32,
  encodePacket,
  type Entry,
  type Packet,
  PacketReader,
  type PeerMessage,
  registerNativeCrc32,
} from "../packraft/mod.ts";

const CHUNK_BYTES = 64 * 1024;
const ENTRY_DATA_BYTES = 330;
const KEY = new TextEncoder().encode("customer/000123");
const VALUE = new Uint8Array(256).fill(7);

function request(message: Extract<Packet, { family: "request" }>["message"]): Packet {
  return { family: "request", envelope: { transactionId: "2n9c" }, message };
}

function response(message: Extract<Packet, { family: "response" }>["message"]): Packet {
  return { family: "response", envelope: { transactionId: "2n9c" }, message };
}

function peer(message: PeerMessage): Packet {
  const luid = "peer-message-123456";
  const address = { host: "127.0.0.1", peerPort: 8001, addressIndex: 0 };
  const cluster = { clusterId: "drafty", clusterUid: "00112233445566778899aabbccddeeff" };
  const sender = { from: 1, incarnation: 0, wallMs: 1767225600000, level: 0 };
  return { family: "peer", envelope: { ...cluster, ...sender, to: 2, luid, ...address }, message };
}

function appendEntries(entries: readonly Entry[]): Packet {
  const before = { term: 7, prevLogIndex: 1_000_000, prevLogTerm: 7, leaderCommit: 1_000_000 };
  const checks = {
    readRound: 12_345,
    hashIndex: 0,
    divergesAt: 0,
    wrongHash: 0,
    currentAtMs: 70_368_744_177_664,
  };
  return peer({ type: "AppendEntriesRequest", ...before, ...checks, entries });
}

function createEntries(count: number): Entry[] {
  return Array.from({ length: count }, (_, i): Entry => ({
    index: 1_000_001 + i,
    term: 7,
    kind: "command",
    data: new Uint8Array(ENTRY_DATA_BYTES).fill(i),
  }));
}

const CASES: Readonly<Record<string, Packet>> = {
  "PutRequest of 256 B": request({
    type: "PutRequest",
    clientId: new Uint8Array(16).fill(9),
    sequence: 123_456,
    acknowledgedUpTo: 123_450,
    key: KEY,
    value: VALUE,
  }),
  "PutResponse": response({ type: "PutResponse", index: 1_000_001 }),
  "GetRequest": request({ type: "GetRequest", key: KEY, mode: "leader" }),
  "GetResponse of 256 B": response({
    type: "GetResponse",
    found: true,
    value: VALUE,
    appliedIndex: 1_000_001,
    isAgeKnown: true,
    ageMs: 0,
  }),
  "AppendEntriesRequest, 1 entry": appendEntries(createEntries(1)),
  "AppendEntriesRequest, 16 entries": appendEntries(createEntries(16)),
  "AppendEntriesRequest, 200 entries": appendEntries(createEntries(200)),
  "AppendEntriesResponse": peer({
    type: "AppendEntriesResponse",
    term: 7,
    requestTerm: 7,
    success: true,
    matchIndex: 1_000_200,
    prevLogIndex: 1_000_000,
    conflictTerm: 0,
    conflictIndex: 0,
    readRound: 12_345,
    hashIndex: 0,
    stateHash: 0,
    clockMs: 70_368_744_177_664,
    isWatched: false,
  }),
};

registerNativeCrc32(zlibCrc32);
const writer = new ByteWriter(CHUNK_BYTES);

function appendOne(packet: Packet): void {
  if (writer.length > CHUNK_BYTES) writer.reset();
  appendPacket(writer, packet);
}

// Warm up with every message type, so that V8 does not specialize for just one.
for (let round = 0; round < 500; round++) {
  const reader = new PacketReader();
  for (const packet of Object.values(CASES)) {
    appendOne(packet);
    reader.push(encodePacket(packet));
    if (reader.next() === undefined) throw new Error("a complete frame did not decode");
  }
}

for (const [name, packet] of Object.entries(CASES)) {
  const frame = encodePacket(packet);
  Deno.bench({ name: `encode ${name}`, group: "encode", fn: () => void encodePacket(packet) });
  Deno.bench({ name: `append ${name}`, group: "append", fn: () => appendOne(packet) });

  const count = Math.max(1, Math.floor(CHUNK_BYTES / frame.length));
  const chunk = new Uint8Array(frame.length * count);
  for (let i = 0; i < count; i++) chunk.set(frame, i * frame.length);
  const reader = new PacketReader();
  let left = 0;
  Deno.bench({
    name: `decode ${name}`,
    group: "decode",
    fn() {
      if (left === 0) {
        reader.push(chunk);
        left = count;
      }
      if (reader.next() === undefined) throw new Error("a complete frame did not decode");
      left--;
    },
  });
}

const ENTRIES = createEntries(200);
Deno.bench({
  name: "append the same 200 entries for two followers",
  group: "two followers",
  fn() {
    const entries = [...ENTRIES];
    for (let follower = 0; follower < 2; follower++) appendOne(appendEntries(entries));
  },
});

for (const sizeBytes of [16, 48, 64, 256, 64 * 1024, 1024 * 1024]) {
  const bytes = new Uint8Array(sizeBytes).fill(5);
  Deno.bench({ name: `crc32 of ${sizeBytes} B`, group: "crc32", fn: () => void crc32(bytes) });
}
