/**
 * A TCP proxy for one direction between two nodes, which can be cut, left half-open or delayed. Node i's
 * configuration lists the proxy as node j's peer port; traffic from j to i uses a separate link.
 *
 * @module
 */

export type LinkState =
  | { readonly kind: "open" }
  /** Connections are closed immediately. */
  | { readonly kind: "cut" }
  /** Connections are accepted but never read, until the sender times out or fills its buffer. */
  | { readonly kind: "halfOpen" }
  /** Bytes arrive `delayMs` later, in order. */
  | { readonly kind: "slow"; readonly delayMs: number };

interface Target {
  readonly hostname: string;
  readonly port: number;
}

const OPEN: LinkState = { kind: "open" };
const BUFFER_BYTES = 64 * 1024;

export class Link {
  readonly from: number;
  readonly to: number;
  readonly #listener: Deno.TcpListener;
  #targets: readonly Target[];
  #connectionCount = 0;
  readonly #connections = new Set<Deno.TcpConn>();
  #state: LinkState = OPEN;
  #isClosed = false;

  constructor(from: number, to: number, target: Target) {
    this.from = from;
    this.to = to;
    this.#targets = [target];
    this.#listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    void this.#acceptAll();
  }

  get port(): number {
    return this.#listener.addr.port;
  }

  get state(): LinkState {
    return this.#state;
  }

  /** Changes the state, dropping any data in flight. */
  set(state: LinkState): void {
    this.#state = state;
    this.#closeConnections();
  }

  /** Spreads connections over `targets`, like a DNS name that resolves to several hosts. */
  routeTo(...targets: readonly Target[]): void {
    this.#targets = targets;
    this.#closeConnections();
  }

  /** Heals the link. */
  open(): void {
    if (this.#state.kind !== "open") this.set(OPEN);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#listener.close();
    this.#closeConnections();
  }

  async #acceptAll(): Promise<void> {
    for (;;) {
      try {
        const connection = await this.#listener.accept();
        void this.#serve(connection);
      } catch (error) {
        if (this.#isClosed) return;
        throw error;
      }
    }
  }

  async #serve(incoming: Deno.TcpConn): Promise<void> {
    const state = this.#state;
    if (state.kind === "cut") return closeQuietly(incoming);
    this.#connections.add(incoming);
    if (state.kind === "halfOpen") return; // until the link changes
    let outgoing: Deno.TcpConn | undefined;
    try {
      const target = this.#targets[aperiodicIndex(this.#connectionCount++, this.#targets.length)];
      if (target === undefined) return;
      outgoing = await Deno.connect(target);
      if (!this.#connections.has(incoming)) return; // the link changed meanwhile
      this.#connections.add(outgoing);
      outgoing.setNoDelay(true);
      await this.#forward(incoming, outgoing, state.kind === "slow" ? state.delayMs : 0);
    } catch {
      // One side disconnected or the link was cut. Closing propagates that to the other side.
    } finally {
      this.#drop(incoming);
      if (outgoing !== undefined) this.#drop(outgoing);
    }
  }

  async #forward(incoming: Deno.TcpConn, outgoing: Deno.TcpConn, delayMs: number): Promise<void> {
    const buffer = new Uint8Array(BUFFER_BYTES);
    for (;;) {
      const count = await incoming.read(buffer);
      if (delayMs > 0) await new Promise((resolve) => setTimeout(resolve, delayMs));
      if (count === null) return;
      for (let offset = 0; offset < count;) offset += await outgoing.write(buffer.subarray(offset, count));
    }
  }

  #drop(connection: Deno.TcpConn): void {
    this.#connections.delete(connection);
    closeQuietly(connection);
  }

  #closeConnections(): void {
    for (const connection of [...this.#connections]) this.#drop(connection);
  }
}

/**
 * Spreads connections evenly but aperiodically. With round robin, a sender that alternates between two
 * message types, one per connection, would always deliver each type to the same target.
 */
function aperiodicIndex(number: number, count: number): number {
  return Math.floor((number * GOLDEN_RATIO) % 1 * count);
}

const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

function closeQuietly(connection: Deno.TcpConn): void {
  try {
    connection.close();
  } catch {
    // The other side of the link closed it first.
  }
}
