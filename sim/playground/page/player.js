/**
 * Plays a recording, and asks the worker for a new one when the user intervenes or more of the run is needed.
 *
 * @module
 */
/** @import { Frame, Recording, Trace, Violation } from "../recording.ts" */

/** Simulated time to record beyond the playhead. */
const LOOKAHEAD_MS = 4_000;
/**
 * The most real time that one animation frame may account for, which limits the jump after the tab was
 * hidden.
 */
const MAX_TICK_MS = 100;
/** The debounce delay for updating the address bar. Browsers limit how often the address may change. */
const ADDRESS_DELAY_MS = 200;
/** How long a request to the worker may take before the page says that it is running. */
const SLOW_REQUEST_MS = 300;

export class Player {
  /** @type {Recording | undefined} */
  recording;
  error = "";
  nowMs = 0;
  isPlaying = false;
  /** The playback speed, as simulated time per unit of real time. */
  speed = 0.05;
  /** The parameters in the page's URL fragment that determine the run: all but `t` and `cause`. */
  link = new URLSearchParams();
  /** How many links were opened, which lets the views reset their state. */
  openCount = 0;
  /**
   * The trace of the violation whose cause the playhead is at.
   * @type {Trace | undefined}
   */
  traced;
  /** Whether the worker has been replaying the run for a noticeable time. */
  isSlow = false;
  #worker = new Worker("worker.js", { type: "module" });
  #onChange;
  #requestId = 0;
  #isLoading = false;
  #animation = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #addressTimer;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #slowTimer;

  /** @param {() => void} onChange */
  constructor(onChange) {
    this.#onChange = onChange;
    this.#worker.onerror = ({ message }) => {
      // Only a script that was downloaded and then failed has a message.
      this.error = message
        ? `the simulator needs a current browser: ${message}`
        : "the simulator (worker.js) could not be downloaded; check the connection and reload the page";
      onChange();
    };
  }

  /** The link that reproduces the run, the playhead and the explanation of a cause. */
  get url() {
    const link = new URLSearchParams([...this.link, ["t", `${this.nowMs}`]]);
    if (this.traced) {
      const { atMs, invariant, text } = this.traced.violation;
      const position = this.recording?.violations
        .findIndex((each) => each.invariant === invariant && each.text === text);
      link.set("cause", `${Math.ceil(atMs)} ${position}`);
    }
    return new URL(`#${link}`, location.href).href;
  }

  /**
   * The simulated time at which a user's command would take effect: just after everything that is on the
   * screen.
   */
  get commandMs() {
    return Math.floor(this.nowMs) + 1;
  }

  /** Whether the playhead is at the end of a run that cannot continue. */
  get hasEnded() {
    return this.recording?.isFinal === true && this.nowMs >= this.recording.endMs;
  }

  /** @param {string} fragment */
  async open(fragment) {
    clearTimeout(this.#addressTimer);
    this.isPlaying = false;
    this.traced = undefined;
    this.link = new URLSearchParams(fragment);
    const atMs = this.link.has("t") ? Number(this.link.get("t")) || 0 : undefined;
    const [violationMs = 0, position = NaN] = this.link.get("cause")?.split(" ").map(Number) ?? [];
    this.link.delete("t");
    this.link.delete("cause");
    // A lesson ends with its script. A simulator run is recorded whole, whatever the lookahead.
    const lookaheadMs = (this.link.get("lesson") ?? "sandbox") === "sandbox" ? LOOKAHEAD_MS : 0;
    const recording = await this.#load(Math.max(atMs ?? 0, violationMs || 0) + lookaheadMs);
    const isSandbox = recording.lesson?.name === "sandbox";
    this.openCount++;
    const failureMs = recording.lesson === undefined ? recording.violations[0]?.atMs : undefined;
    this.#moveTo(atMs ?? failureMs ?? recording.captions[0]?.atMs ?? 0);
    if (this.isPlaying) return; // the user pressed Continue while the link was loading
    const violation = recording.violations[position];
    if (recording.lesson && violation) return this.seekCause(violation);
    if (isSandbox && atMs === undefined && !matchMedia("(prefers-reduced-motion)").matches) this.toggle();
  }

  /**
   * Runs a command at the playhead, discarding any later ones.
   *
   * @param {string} command
   */
  async perform(command) {
    if (this.hasEnded) return this.#onChange();
    for (const old of this.link.getAll("do")) if (parseInt(old) > this.nowMs) this.link.delete("do", old);
    this.nowMs = this.commandMs;
    this.traced = undefined;
    this.link.append("do", `${this.nowMs} ${command}`);
    this.#updateAddress();
    await this.#extend();
    this.#onChange();
  }

  /** Plays or pauses. */
  toggle() {
    if (this.isPlaying) return this.seek(this.nowMs);
    this.isPlaying = true;
    this.#onChange(); // during a replay, no tick redraws the page
    let beforeMs = performance.now();
    const tick = () => {
      if (!this.isPlaying) return;
      const elapsedMs = performance.now() - beforeMs;
      beforeMs += elapsedMs;
      this.#animation = requestAnimationFrame(tick);
      this.#advance(Math.min(elapsedMs, MAX_TICK_MS) * this.speed);
    };
    cancelAnimationFrame(this.#animation);
    tick();
  }

  /**
   * Pauses at a point in time.
   *
   * @param {number} atMs
   * @param {Trace} [traced] the trace of the violation that was caused at that time
   */
  seek(atMs, traced) {
    this.isPlaying = false;
    this.#moveTo(atMs, traced);
    this.#updateAddress();
  }

  /**
   * Pauses at the wrong decision that caused a violation, unless the user continues before it is found.
   * @param {Violation} violation
   */
  async seekCause(violation) {
    this.seek(this.nowMs);
    // This request would supersede a recording.
    while (this.#isLoading) await new Promise(requestAnimationFrame);
    /** @type {Trace} */
    const trace = await this.#request({ violation });
    if (!this.isPlaying) this.seek(trace.causeMs, trace);
  }

  /** The times at which the arrow keys stop: every step and every caption. */
  get #stops() {
    const { frames = [], captions = [] } = this.recording ?? {};
    return [...frames.filter(isStep), ...captions].map(({ atMs }) => atMs).sort((a, b) => a - b);
  }

  stepBack() {
    // A lesson starts at its first caption. What comes before only sets it up.
    const startMs = this.recording?.lesson?.section && this.recording.captions[0]?.atMs || 0;
    const previousMs = this.#stops.findLast((atMs) => atMs < this.nowMs) ?? 0;
    this.seek(this.nowMs < startMs ? previousMs : Math.max(startMs, previousMs));
  }

  async stepForward() {
    const findNext = () => this.#stops.find((atMs) => atMs > this.nowMs);
    if (findNext() === undefined && this.recording?.isFinal === false) {
      if (this.#isLoading) return; // a held key would request replays faster than the worker runs them
      this.seek(this.nowMs);
      await this.#extend();
      if (this.isPlaying) return; // the user pressed Continue during the replay
    }
    this.seek(findNext() ?? Infinity);
  }

  /** @param {number} byMs */
  #advance(byMs) {
    const { recording, nowMs } = this;
    if (recording === undefined || this.#isLoading) return;
    const stopMs = findNextPause(recording, nowMs);
    if (stopMs <= nowMs + byMs) return this.seek(stopMs);
    this.#moveTo(nowMs + byMs);
    if (this.nowMs < recording.endMs) return;
    if (recording.isFinal) this.seek(recording.endMs);
    else void this.#extend();
  }

  /** @param {number} atMs @param {Trace} [traced] */
  #moveTo(atMs, traced) {
    // Pausing in place, as selecting a message does, keeps the explanation.
    if (traced || atMs !== this.nowMs) this.traced = traced;
    this.nowMs = Math.max(0, Math.min(atMs, this.recording?.endMs ?? 0));
    this.#onChange();
  }

  #extend() {
    return this.#load(this.nowMs + LOOKAHEAD_MS);
  }

  /** Asks the worker to record the run up to `untilMs`, and stores the recording. @param {number} untilMs */
  async #load(untilMs) {
    return this.recording = /** @type {Recording} */ (await this.#request({ untilMs }));
  }

  /**
   * Sends the worker a request about the current link. Never resolves if the request fails or a later one
   * supersedes it.
   *
   * @param {object} request
   * @returns {Promise<any>}
   */
  #request(request) {
    const id = ++this.#requestId;
    this.#isLoading = true;
    this.#slowTimer ??= setTimeout(() => {
      this.isSlow = true;
      this.#onChange();
    }, SLOW_REQUEST_MS);
    this.#worker.postMessage({ id, fragment: `${this.link}`, ...request });
    return new Promise((resolve) => {
      this.#worker.onmessage = ({ data }) => {
        if (data.id !== id) return;
        clearTimeout(this.#slowTimer);
        this.#slowTimer = undefined;
        this.#isLoading = this.isSlow = false;
        this.error = data.error ?? "";
        if (data.error === undefined) resolve(data.result);
        else this.recording = undefined;
        this.#onChange();
      };
    });
  }

  #updateAddress() {
    clearTimeout(this.#addressTimer);
    const { hash } = location;
    this.#addressTimer = setTimeout(() => {
      // The user may have followed a link whose hashchange event is still pending.
      if (location.hash === hash) history.replaceState(null, "", this.url);
    }, ADDRESS_DELAY_MS);
  }
}

/**
 * The time at which playback next pauses by itself: at a caption, a violation or a node that stops itself.
 * Infinity if there is none.
 *
 * @param {Recording} recording @param {number} afterMs
 */
function findNextPause({ captions, frames }, afterMs) {
  /** @param {Frame} frame @param {number} at */
  const isPause = ({ atMs, events, nodes }, at) =>
    atMs > afterMs &&
    (events.some(({ kind }) => kind === "violation") ||
      nodes.some(({ stopReason }, i) => stopReason && !frames[at - 1]?.nodes[i]?.stopReason));
  // A lesson's captions already lead up to its violations.
  return (captions.find(({ atMs }) => atMs > afterMs) ?? frames.find(isPause))?.atMs ?? Infinity;
}

/** @param {Frame} frame */
export function isStep({ events }) {
  return events.length > 0;
}
