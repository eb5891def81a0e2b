/**
 * The watchers of one key or range. Notifications are coalesced: each watcher gets one for the first change
 * since it last polled. Notifying 10,000 watchers of each of 2,000 deleted keys would stall a leader until it
 * is deposed.
 *
 * @module
 */

export interface Watcher {
  /**
   * Signals that the change at `position` may match. The watcher must check, because hashes can collide.
   *
   * @param watcherSet if given, it sends no more notifications until {@linkcode WatcherSet.catchUp} is called
   */
  onChange(position: number, watcherSet?: WatcherSet): void;
}

export class WatcherSet implements Watcher {
  /** The watchers to notify of the next change. */
  #waiting: Watcher[] = [];
  /**
   * The removed watchers that may still be in `#waiting`, from which they are purged in batches. Making
   * `#waiting` a `Set` would cost more than the rest of a notification.
   */
  #removed: Set<Watcher> | undefined;
  /** The number of watchers. A watcher that lists a key twice counts twice. */
  #count = 0;
  #lastPosition = -1;

  add(watcher: Watcher): this {
    this.#waiting.push(watcher);
    this.#count++;
    return this;
  }

  /** Returns whether any watchers remain. */
  remove(watcher: Watcher): boolean {
    if ((this.#removed ??= new Set()).add(watcher).size > this.#waiting.length / 8) this.#purge();
    return --this.#count > 0;
  }

  onChange(position: number): void {
    this.#lastPosition = position;
    this.#purge();
    const waiting = this.#waiting;
    if (waiting.length === 0) return;
    this.#waiting = [];
    for (const watcher of waiting) watcher.onChange(position, this);
  }

  /** Re-arms the watcher's notification and returns the position of the last change. */
  catchUp(watcher: Watcher): number {
    this.#waiting.push(watcher);
    return this.#lastPosition;
  }

  #purge(): void {
    const removed = this.#removed;
    if (removed !== undefined) this.#waiting = this.#waiting.filter((watcher) => !removed.has(watcher));
    this.#removed = undefined;
  }
}

/**
 * Adds a watcher to those that a key or range already has (`known`), and returns what to store for it. Most
 * keys have a single watcher, which is stored directly: a `WatcherSet` would double the memory per watched
 * key.
 */
export function withWatcher(known: Watcher | undefined, watcher: Watcher): Watcher {
  if (known === undefined) return watcher;
  return (known instanceof WatcherSet ? known : new WatcherSet().add(known)).add(watcher);
}

/** Undoes {@linkcode withWatcher}. Returns whether any watchers remain. */
export function removeWatcher(known: Watcher | undefined, watcher: Watcher): boolean {
  return known instanceof WatcherSet && known.remove(watcher);
}
