/**
 * The watchers of one key, or of one range. Each is told of the first change since it last looked, and learns of the
 * others when it looks again. To tell 10,000 watchers of each of 2,000 deleted keys would cost a leader its leadership.
 *
 * @module
 */

/** A watcher that hears of changes to keys that it may watch. */
export interface Watcher {
  /**
   * The change at this position may concern the watcher. It must check, because two keys can have the same hash.
   *
   * @param audience if there is one, it tells nothing more before {@linkcode Audience.catchUp}
   */
  touched(place: number, audience?: Audience): void;
}

export class Audience implements Watcher {
  /** Those that are told of the next change. */
  #waiting = new Set<Watcher>();
  /** A watcher that names a key twice counts twice. */
  #count = 0;
  #lastPlace = -1;

  add(watcher: Watcher): this {
    this.#waiting.add(watcher);
    this.#count++;
    return this;
  }

  /** Returns whether anybody is left. */
  remove(watcher: Watcher): boolean {
    this.#waiting.delete(watcher);
    return --this.#count > 0;
  }

  touched(place: number): void {
    this.#lastPlace = place;
    const waiting = this.#waiting;
    if (waiting.size === 0) return;
    this.#waiting = new Set();
    for (const watcher of waiting) watcher.touched(place, this);
  }

  /** Returns the position of the last change. The watcher will be told of the next one. */
  catchUp(watcher: Watcher): number {
    this.#waiting.add(watcher);
    return this.#lastPlace;
  }
}

/** Most keys have one watcher, which stands for itself. An audience would double the memory that a watched key takes. */
export function withWatcher(known: Watcher | undefined, watcher: Watcher): Watcher {
  if (known === undefined) return watcher;
  return (known instanceof Audience ? known : new Audience().add(known)).add(watcher);
}

/** Undoes {@linkcode withWatcher}. Returns whether anybody is left. */
export function removeWatcher(known: Watcher | undefined, watcher: Watcher): boolean {
  return known instanceof Audience && known.remove(watcher);
}
