/**
 * Paces the TLS handshakes of each address. A client that opens thousands of connections together would otherwise
 * exceed the limit on concurrent handshakes and evict its own.
 *
 * @module
 */

const PERMITS_PER_ADDRESS = 48;
/** A stalled handshake continues without its permit, so that it delays others behind the same proxy only briefly. */
const PERMIT_MS = 1_000;

export class HandshakeQueue {
  readonly #addresses = new Map<string, { activeCount: number; readonly waiting: (() => void)[] }>();

  /** Calls `start` once there is a permit. Returns an idempotent function that releases it or leaves the queue. */
  enqueue(address: string, start: () => void): () => void {
    const queue = this.#addresses.get(address) ?? { activeCount: 0, waiting: [] };
    this.#addresses.set(address, queue);
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isReleased = false;
    const acquire = () => {
      queue.activeCount++;
      timer = setTimeout(release, PERMIT_MS);
      queueMicrotask(() => isReleased || start());
    };
    const release = () => {
      if (isReleased) return;
      isReleased = true;
      if (timer === undefined) return void queue.waiting.splice(queue.waiting.indexOf(acquire), 1);
      clearTimeout(timer);
      queue.activeCount--;
      queue.waiting.pop()?.(); // newest first, so that a health check does not wait for a whole burst
      if (queue.activeCount === 0) this.#addresses.delete(address);
    };
    if (queue.activeCount < PERMITS_PER_ADDRESS) acquire();
    else queue.waiting.push(acquire);
    return release;
  }
}
