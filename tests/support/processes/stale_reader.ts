/**
 * Sends stale reads to one node and checks the staleness bound (`ageMs`) that it reports. The load is
 * open-loop, so requests queue up at a paused node and are the first thing it processes on resuming.
 *
 * @module
 */
import { type ClientResponseOf, encodePacket, PacketReader } from "../../../packraft/mod.ts";
import type { AcknowledgedWrites } from "../../../sim/checkers/acknowledged_writes.ts";
import { sleep } from "../waiting.ts";

export interface StaleReaderOptions {
  readonly node: number;
  readonly port: number;
  readonly key: string;
  /** Acknowledgement times, from `performance.now()`. */
  readonly ackTimes: AcknowledgedWrites;
  /** Number of requests between pauses. */
  readonly burst: number;
  readonly pauseMs: number;
}

export interface StaleRead {
  readonly value: string | undefined;
  readonly appliedIndex: number;
  readonly ageMs: number | undefined;
}

const READ_BYTES = 64 * 1024;
const RECONNECT_MS = 50;

export class StaleReader {
  readonly reads: StaleRead[] = [];
  /** Number of responses that understated their staleness. */
  violationCount = 0;
  worst: { readonly understatedMs: number; readonly text: string } | undefined;
  readonly #options: StaleReaderOptions;
  readonly #stop = new AbortController();
  readonly #done: Promise<void>;
  #connection: Deno.TcpConn | undefined;

  constructor(options: StaleReaderOptions) {
    this.#options = options;
    this.#done = this.#run();
    this.#done.catch(() => {}); // rethrown by stop()
  }

  /** Rejects if the node violated the protocol. */
  async stop(): Promise<void> {
    this.#stop.abort();
    closeQuietly(this.#connection);
    await this.#done;
  }

  /** Reconnects across node restarts. */
  async #run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      try {
        this.#connection = await Deno.connect({ hostname: "127.0.0.1", port: this.#options.port });
        const sentAtMs = new Map<string, number>();
        await Promise.all([
          this.#sendLoop(this.#connection, sentAtMs),
          this.#receiveLoop(this.#connection, sentAtMs),
        ]);
      } catch (error) {
        if (!isDisconnect(error)) throw error;
      } finally {
        closeQuietly(this.#connection);
      }
      await sleep(RECONNECT_MS, this.#stop.signal);
    }
  }

  async #sendLoop(connection: Deno.TcpConn, sentAtMs: Map<string, number>): Promise<void> {
    const message = {
      type: "GetRequest",
      key: new TextEncoder().encode(this.#options.key),
      mode: "stale",
    } as const;
    for (let count = 1; !this.#stop.signal.aborted; count++) {
      const transactionId = `${count}`;
      const bytes = encodePacket({ family: "request", envelope: { transactionId }, message });
      sentAtMs.set(transactionId, performance.now());
      for (let sent = 0; sent < bytes.length;) sent += await connection.write(bytes.subarray(sent));
      if (count % this.#options.burst === 0) await sleep(this.#options.pauseMs, this.#stop.signal);
    }
  }

  async #receiveLoop(connection: Deno.TcpConn, sentAtMs: Map<string, number>): Promise<void> {
    const reader = new PacketReader({ families: ["response"] });
    const buffer = new Uint8Array(READ_BYTES);
    for (;;) {
      const count = await connection.read(buffer);
      if (count === null) throw new Deno.errors.ConnectionReset("connection closed by the node");
      reader.push(buffer.slice(0, count));
      for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
        if (packet.family !== "response" || packet.message.type !== "GetResponse") continue;
        const { transactionId } = packet.envelope;
        const sentMs = sentAtMs.get(transactionId);
        if (sentMs === undefined) throw new Error(`response to unknown request ${transactionId}`);
        sentAtMs.delete(transactionId);
        this.#check(sentMs, packet.message);
      }
    }
  }

  #check(sentAtMs: number, response: ClientResponseOf<"GetResponse">): void {
    const { found, appliedIndex, isAgeKnown, ageMs } = response;
    const value = found ? new TextDecoder().decode(response.value) : undefined;
    this.reads.push({ value, appliedIndex, ageMs: isAgeKnown ? ageMs : undefined });
    if (!isAgeKnown) return;
    const missing = this.#options.ackTimes.missing(appliedIndex, sentAtMs - ageMs);
    if (missing === undefined) return;
    this.violationCount++;
    const understatedMs = sentAtMs - missing.atMs - ageMs;
    if (understatedMs <= (this.worst?.understatedMs ?? 0)) return;
    const text =
      `node ${this.#options.node} reported a staleness of ${ageMs} ms but lacks entry ${missing.index}, ` +
      `acknowledged ${Math.round(sentAtMs - missing.atMs)} ms before the read`;
    this.worst = { understatedMs, text };
  }

  get violation(): string | undefined {
    if (this.worst === undefined) return undefined;
    return `${this.violationCount} of ${this.reads.length} reads understated their staleness; worst: ${this.worst.text}`;
  }
}

function isDisconnect(error: unknown): boolean {
  const { BrokenPipe, ConnectionRefused, ConnectionReset, BadResource, Interrupted } = Deno.errors;
  return [BrokenPipe, ConnectionRefused, ConnectionReset, BadResource, Interrupted].some((kind) =>
    error instanceof kind
  );
}

function closeQuietly(connection: Deno.TcpConn | undefined): void {
  try {
    connection?.close();
  } catch {
    // Already closed.
  }
}
