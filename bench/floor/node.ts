/**
 * One process of the floor: a baseline that does only the I/O needed to make a write durable on a majority,
 * without Raft, a store or checksums. The leader sends each batch to two followers, appends and fsyncs it,
 * and responds once a follower has done the same. As in drafty, up to two batches are in flight while the
 * next one accumulates.
 *
 *     deno run -A bench/floor/node.ts PORT FILE [FOLLOWERPORT FOLLOWERPORT]
 *
 * @module
 */
import {
  ACKNOWLEDGEMENT_BYTES,
  BATCH_HEADER_BYTES,
  HOST,
  readAll,
  readUint32,
  REQUEST_BYTES,
  RESPONSE_BYTES,
  writeAll,
  writeUint32,
} from "./bytes.ts";

const CLIENT_BUFFER_BYTES = 256 * 1024;
const FOLLOWER_BUFFER_BYTES = 1024 * 1024;
const MAX_BATCHES_IN_FLIGHT = 2;
/** The log is a preallocated ring, because growing a file would also commit the file system's journal. */
const LOG_BYTES = 16 * 1024 * 1024;
const PAGE_BYTES = 4_096;

let logOffset = 0;

interface Batch {
  /** Responses to send once the batch commits. */
  readonly pending: readonly { readonly client: Deno.Conn; readonly count: number }[];
  isDurable: boolean;
  isAcknowledged: boolean;
}

function append(file: Deno.FsFile, bytes: Uint8Array): void {
  if (logOffset + bytes.length > LOG_BYTES) logOffset = file.seekSync(0, Deno.SeekMode.Start);
  logOffset += bytes.length;
  for (let offset = 0; offset < bytes.length;) offset += file.writeSync(bytes.subarray(offset));
  file.syncDataSync();
}

async function follow(port: number, file: Deno.FsFile): Promise<void> {
  for await (const leader of listen(port)) {
    const acknowledgement = new Uint8Array(ACKNOWLEDGEMENT_BYTES);
    void readAll(leader, FOLLOWER_BUFFER_BYTES, (bytes) => {
      let end = 0;
      let count = 0;
      while (bytes.length - end >= BATCH_HEADER_BYTES) {
        const next = end + BATCH_HEADER_BYTES + readUint32(bytes, end);
        if (next > bytes.length) break;
        end = next;
        count++;
      }
      if (count > 0) {
        append(file, bytes.subarray(0, end));
        writeUint32(acknowledgement, 0, count);
        void writeAll(leader, acknowledgement);
      }
      return end;
    });
  }
}

class Leader {
  readonly #file: Deno.FsFile;
  readonly #followers: readonly Deno.Conn[];
  /** Unacknowledged batches per follower. */
  readonly #sent: Batch[][];
  readonly #writes: Promise<void>[];
  readonly #responses = new Uint8Array(RESPONSE_BYTES * CLIENT_BUFFER_BYTES / REQUEST_BYTES);
  #pending: { client: Deno.Conn; count: number }[] = [];
  #parts: Uint8Array[] = [];
  #bytes = 0;
  #isFlushScheduled = false;
  #inFlight = 0;

  constructor(file: Deno.FsFile, followers: readonly Deno.Conn[]) {
    this.#file = file;
    this.#followers = followers;
    this.#sent = followers.map(() => []);
    this.#writes = followers.map(() => Promise.resolve());
    for (const [i, follower] of followers.entries()) {
      void readAll(follower, ACKNOWLEDGEMENT_BYTES * 256, (bytes) => {
        let end = 0;
        for (; bytes.length - end >= ACKNOWLEDGEMENT_BYTES; end += ACKNOWLEDGEMENT_BYTES) {
          for (const batch of this.#sent[i]?.splice(0, readUint32(bytes, end)) ?? []) {
            if (batch.isAcknowledged) continue;
            batch.isAcknowledged = true;
            this.#maybeRespond(batch);
          }
        }
        return end;
      });
    }
  }

  async serve(port: number): Promise<void> {
    for await (const client of listen(port)) {
      void readAll(client, CLIENT_BUFFER_BYTES, (bytes) => {
        const count = Math.floor(bytes.length / REQUEST_BYTES);
        if (count === 0) return 0;
        const part = bytes.slice(0, count * REQUEST_BYTES);
        this.#parts.push(part);
        this.#bytes += part.length;
        this.#pending.push({ client, count });
        if (!this.#isFlushScheduled) queueMicrotask(() => this.#flush());
        this.#isFlushScheduled = true;
        return part.length;
      }).then(() => client.close());
    }
  }

  #flush(): void {
    this.#isFlushScheduled = false;
    if (this.#bytes === 0 || this.#inFlight >= MAX_BATCHES_IN_FLIGHT) return;
    const message = new Uint8Array(BATCH_HEADER_BYTES + this.#bytes);
    writeUint32(message, 0, this.#bytes);
    let at = BATCH_HEADER_BYTES;
    for (const part of this.#parts) {
      message.set(part, at);
      at += part.length;
    }
    const batch: Batch = { pending: this.#pending, isDurable: false, isAcknowledged: false };
    this.#pending = [];
    this.#parts = [];
    this.#bytes = 0;
    this.#inFlight++;
    for (const [i, follower] of this.#followers.entries()) {
      this.#sent[i]?.push(batch);
      this.#writes[i] = (this.#writes[i] ?? Promise.resolve()).then(() => writeAll(follower, message));
    }
    queueMicrotask(() => {
      append(this.#file, message);
      batch.isDurable = true;
      this.#maybeRespond(batch);
    });
  }

  #maybeRespond({ pending, isDurable, isAcknowledged }: Batch): void {
    if (!isDurable || !isAcknowledged) return;
    for (const { client, count } of pending) {
      void writeAll(client, this.#responses.slice(0, count * RESPONSE_BYTES)).catch(() => {}); // client disconnected
    }
    this.#inFlight--;
    this.#flush();
  }
}

async function* listen(port: number): AsyncGenerator<Deno.TcpConn> {
  const listener = Deno.listen({ hostname: HOST, port });
  console.log("listening");
  for await (const connection of listener) {
    connection.setNoDelay(true);
    yield connection;
  }
}

async function connect(port: number): Promise<Deno.Conn> {
  const connection = await Deno.connect({ hostname: HOST, port });
  connection.setNoDelay(true);
  return connection;
}

const [port, path, ...followerPorts] = Deno.args;
if (path === undefined) throw new RangeError("usage: node.ts PORT FILE [FOLLOWERPORT...]");
const file = Deno.openSync(path, { write: true, create: true, truncate: true });
while (logOffset < LOG_BYTES) logOffset += file.writeSync(new Uint8Array(PAGE_BYTES));
file.syncDataSync();
if (followerPorts.length === 0) await follow(Number(port), file);
else {
  const followers = await Promise.all(followerPorts.map((port) => connect(Number(port))));
  await new Leader(file, followers).serve(Number(port));
}
