/**
 * Ten thousand strangers, in a process of its own: whoever attacks from elsewhere takes no processor time of the nodes.
 *
 *     deno run -A bench/hostile_crowd.ts HOST PORT COUNT
 *
 * They come from a hundred addresses. A fifth each says nothing, sends a byte a second, sends noise, asks and never reads,
 * or stops in the middle of a TLS handshake; and when all are there, three hundred a second come and go. Whoever is
 * turned away comes back after ten seconds. It runs until its standard input ends, and then prints what became of them.
 *
 * @module
 */
import { connect, type Socket } from "node:net";
import { encodePacket } from "../packraft/mod.ts";

const ADDRESSES = 100;
const BATCH = 25;
const BATCH_MS = 25;
const BACK_AFTER_MS = 10_000;
const VISITS_PER_SECOND = 300;
const ASKED_AT_ONCE = 2_000;

/** The beginning of a ClientHello: the header announces 512 bytes, and few of them come. */
const HALF_HANDSHAKE = Uint8Array.of(0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3, ...new Uint8Array(32).fill(7));

type Manner = (socket: Socket) => void;

const MANNERS: readonly Manner[] = [
  () => {}, // says nothing
  (socket) => {
    const frame = question();
    let at = 0;
    const timer = setInterval(() => socket.write(frame.subarray(at, ++at)), 1_000);
    socket.once("close", () => clearInterval(timer));
  },
  (socket) => void socket.write(crypto.getRandomValues(new Uint8Array(4_096))),
  (socket) => {
    const one = question();
    const all = new Uint8Array(one.length * ASKED_AT_ONCE);
    for (let i = 0; i < ASKED_AT_ONCE; i++) all.set(one, i * one.length);
    socket.pause();
    socket.write(all);
  },
  (socket) => void socket.write(HALF_HANDSHAKE),
];

function question(): Uint8Array {
  const message = { type: "GetRequest", key: new TextEncoder().encode("key-1"), mode: "leader" } as const;
  return encodePacket({ family: "request", envelope: { transactionId: "stranger" }, message });
}

const [host = "127.0.0.1", port = "0", count = "0"] = Deno.args;
const totals = { opened: 0, open: 0, mostOpen: 0, turnedAway: 0 };
let number = 0;
let isOver = false;

function open(manner: Manner, closed: () => void): Socket {
  const localAddress = `127.1.0.${1 + ++number % ADDRESSES}`;
  const socket = connect({ host, port: Number(port), localAddress });
  socket.on("error", () => {}); // "close" follows
  socket.once("connect", () => {
    totals.opened++;
    totals.mostOpen = Math.max(totals.mostOpen, ++totals.open);
    socket.once("close", () => totals.open--);
    manner(socket);
  });
  socket.once("close", closed);
  return socket;
}

function stay(manner: Manner): void {
  if (isOver) return;
  open(manner, () => {
    totals.turnedAway++;
    setTimeout(() => stay(manner), BACK_AFTER_MS);
  });
}

function visit(): void {
  const socket = open(() => socket.destroy(), () => {});
}

async function comeAndGo(): Promise<void> {
  for (let i = 0; i < Number(count); i++) {
    stay(MANNERS[i % MANNERS.length] ?? (() => {}));
    if (i % BATCH === 0) await new Promise((resolve) => setTimeout(resolve, BATCH_MS));
  }
  console.log("all are there");
  setInterval(() => {
    for (let i = 0; i < VISITS_PER_SECOND / 20; i++) visit();
  }, 50);
}

void comeAndGo();
for await (const _ of Deno.stdin.readable); // until the one who started this has seen enough
isOver = true;
console.log(JSON.stringify(totals));
Deno.exit(0);
