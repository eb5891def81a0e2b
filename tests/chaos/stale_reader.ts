/**
 * Reads one key from one node, as that node has it, and judges how old the node says that to be. It asks at its own pace,
 * whether the node answers or not: so questions lie before a node that stands still, to be the first that it sees.
 *
 * @module
 */
import { type ClientResponseOf, encodePacket, PacketReader } from "../../packraft/mod.ts";
import type { AnsweredWrites } from "../../src/sim/checkers/acknowledged_writes.ts";
import { sleep } from "./waiting.ts";

export interface StaleReaderOptions {
  readonly node: number;
  readonly port: number;
  readonly key: string;
  /** When writes were answered, by `performance.now()`. */
  readonly answered: AnsweredWrites;
  /** So many questions at once, and then a pause. */
  readonly burst: number;
  readonly pauseMs: number;
}

/** The answer to a question. */
export interface StaleAnswer {
  readonly value: string | undefined;
  readonly appliedIndex: number;
  readonly ageMs: number | undefined;
}

const READ_BYTES = 64 * 1024;
const RECONNECT_MS = 50;

export class StaleReader {
  readonly answers: StaleAnswer[] = [];
  /** How many ages were not true, and what is to be said of the worst. */
  untrueCount = 0;
  worst: { readonly shortMs: number; readonly text: string } | undefined;
  readonly #options: StaleReaderOptions;
  readonly #stop = new AbortController();
  readonly #done: Promise<void>;
  #connection: Deno.TcpConn | undefined;

  constructor(options: StaleReaderOptions) {
    this.#options = options;
    this.#done = this.#run();
    this.#done.catch(() => {}); // looked at in stop()
  }

  /** Ends it. Rejects if the node answered what no node may. */
  async stop(): Promise<void> {
    this.#stop.abort();
    closeQuietly(this.#connection);
    await this.#done;
  }

  /** A node may end and start again meanwhile. */
  async #run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      try {
        this.#connection = await Deno.connect({ hostname: "127.0.0.1", port: this.#options.port });
        const askedMs = new Map<string, number>();
        await Promise.all([this.#ask(this.#connection, askedMs), this.#listen(this.#connection, askedMs)]);
      } catch (error) {
        if (!isLoss(error)) throw error;
      } finally {
        closeQuietly(this.#connection);
      }
      await sleep(RECONNECT_MS, this.#stop.signal);
    }
  }

  async #ask(connection: Deno.TcpConn, askedMs: Map<string, number>): Promise<void> {
    const message = {
      type: "GetRequest",
      key: new TextEncoder().encode(this.#options.key),
      mode: "stale",
    } as const;
    for (let count = 1; !this.#stop.signal.aborted; count++) {
      const transactionId = `${count}`;
      const bytes = encodePacket({ family: "request", envelope: { transactionId }, message });
      askedMs.set(transactionId, performance.now());
      for (let sent = 0; sent < bytes.length;) sent += await connection.write(bytes.subarray(sent));
      if (count % this.#options.burst === 0) await sleep(this.#options.pauseMs, this.#stop.signal);
    }
  }

  async #listen(connection: Deno.TcpConn, askedMs: Map<string, number>): Promise<void> {
    const reader = new PacketReader({ families: ["response"] });
    const buffer = new Uint8Array(READ_BYTES);
    for (;;) {
      const count = await connection.read(buffer);
      if (count === null) throw new Deno.errors.ConnectionReset("the node has closed the connection");
      reader.push(buffer.slice(0, count));
      for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
        if (packet.family !== "response" || packet.message.type !== "GetResponse") continue;
        const { transactionId } = packet.envelope;
        const asked = askedMs.get(transactionId);
        if (asked === undefined) throw new Error(`an answer to ${transactionId}, which was not asked`);
        askedMs.delete(transactionId);
        this.#judge(asked, packet.message);
      }
    }
  }

  #judge(askedMs: number, response: ClientResponseOf<"GetResponse">): void {
    const { found, appliedIndex, isAgeKnown, ageMs } = response;
    const value = found ? new TextDecoder().decode(response.value) : undefined;
    this.answers.push({ value, appliedIndex, ageMs: isAgeKnown ? ageMs : undefined });
    if (!isAgeKnown) return;
    const missing = this.#options.answered.missing(appliedIndex, askedMs - ageMs);
    if (missing === undefined) return;
    this.untrueCount++;
    const shortMs = askedMs - missing.atMs - ageMs;
    if (shortMs <= (this.worst?.shortMs ?? 0)) return;
    const text =
      `node ${this.#options.node} says that it has all but the last ${ageMs} ms, and lacks entry ${missing.index}, ` +
      `answered ${Math.round(askedMs - missing.atMs)} ms before it was asked`;
    this.worst = { shortMs, text };
  }

  /** What is not true, if anything is. */
  get violation(): string | undefined {
    if (this.worst === undefined) return undefined;
    return `${this.untrueCount} of ${this.answers.length} ages are not true; the worst: ${this.worst.text}`;
  }
}

/** Whether the node went away, or this reader was stopped. */
function isLoss(error: unknown): boolean {
  const { BrokenPipe, ConnectionRefused, ConnectionReset, BadResource, Interrupted } = Deno.errors;
  return [BrokenPipe, ConnectionRefused, ConnectionReset, BadResource, Interrupted].some((kind) =>
    error instanceof kind
  );
}

function closeQuietly(connection: Deno.TcpConn | undefined): void {
  try {
    connection?.close();
  } catch {
    // It is closed already.
  }
}
