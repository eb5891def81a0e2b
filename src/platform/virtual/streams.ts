/**
 * The ports of a simulated network, and the connections between them.
 *
 * There are two kinds. One behaves like TCP: bytes arrive in order and once, and late if a part was lost. The other is
 * worse than any network: each write travels as if it had a connection of its own. So it may get lost while the
 * connection stands, arrive twice, or be overtaken by the next. Nodes must bear this from each other: any of their
 * messages may use a new connection.
 *
 * @module
 */
import type { AcceptFailure, ByteStream, Port } from "../../node/mod.ts";
import type { EventQueue } from "./event_queue.ts";
import type { End, Network } from "./network.ts";
import type { Connect, Process } from "./process.ts";
import { RESET, Stream } from "./stream.ts";

/** Lost bytes are sent again after this time, and each further time after twice as long. */
const RESEND_AFTER_MS = 200;
const MAX_RESENDS = 8;

/** Made once: an error with its stack costs as much as ten events. */
const REFUSED = new Error("Connection refused");

export class VirtualPort implements Port {
  readonly process: Process;
  /** Changes each connection before it is handed over. */
  wrap: ((stream: ByteStream) => ByteStream) | undefined;
  #serve: ((stream: ByteStream) => void) | undefined;
  #isOpen = true;

  constructor(process: Process) {
    this.process = process;
  }

  get isOpen(): boolean {
    return this.#isOpen && this.process.isAlive;
  }

  begin(serve: (stream: ByteStream) => void, _failed: (failure: AcceptFailure) => void): void {
    this.#serve = serve;
  }

  close(freed: () => void): void {
    this.#isOpen = false;
    this.process.soon(freed);
  }

  accept(stream: Stream): void {
    if (this.#serve === undefined) stream.close();
    else this.#serve(this.wrap?.(stream) ?? stream);
  }
}

/** Sees each loose write before the network does. It calls `send` to let the write go on. */
export type WriteWatch = (from: End, to: End, bytes: Uint8Array, send: (bytes: Uint8Array) => void) => void;

export class Streams {
  readonly #queue: EventQueue;
  readonly #network: Network;
  readonly #ports = new Map<number, VirtualPort>();
  /** Sees all loose writes. By default there is no watch. */
  watch: WriteWatch | undefined;
  /** Called for each loose write that the network loses. */
  onLost: ((from: End, to: End, bytes: Uint8Array, why: "lost" | "cut") => void) | undefined;

  constructor(queue: EventQueue, network: Network) {
    this.#queue = queue;
    this.#network = network;
  }

  /** Opens a port, unless another process has it. */
  open(process: Process, port: number): VirtualPort {
    if (this.#ports.get(port)?.isOpen === true) throw new Error(`port ${port} is in use`);
    const opened = new VirtualPort(process);
    this.#ports.set(port, opened);
    return opened;
  }

  /** The open port at this place, if there is one. */
  portAt(port: number): VirtualPort | undefined {
    const found = this.#ports.get(port);
    return found?.isOpen === true ? found : undefined;
  }

  // -------------------------------------------------------------------------------------- as TCP does it

  readonly connect: Connect = (process, port, { opened, failed }) => {
    let isWanted = true;
    const refuse = () => {
      if (isWanted) failed(REFUSED);
    };
    const target = this.#ports.get(port);
    if (target === undefined) {
      this.#queue.after(0, () => process.handle(refuse));
      return () => isWanted = false;
    }
    const near = new Stream(process, target.process);
    const there = new Line(process, target.process, this);
    const back = new Line(target.process, process, this);
    there.send(() => {
      if (!target.isOpen) return back.send(refuse);
      const far = new Stream(target.process, process);
      join(near, far, there);
      join(far, near, back);
      if (!isWanted) near.way?.closed(); // it was closed before it had a way
      back.send(() => {
        if (isWanted) opened(near);
      });
      target.accept(far);
    }, () => back.send(refuse));
    return () => {
      isWanted = false;
      near.close();
    };
  };

  /** Sends something again whenever it is lost, until it has arrived once. */
  transmit(from: End, to: End, departMs: number, deliver: () => void, resends = 0): void {
    let isSettled = false;
    const settle = (run: () => void) => {
      if (isSettled) return;
      isSettled = true;
      run();
    };
    const sendAgain = () => {
      if (resends === MAX_RESENDS) return;
      const againMs = Math.max(departMs, this.#queue.nowMs) + RESEND_AFTER_MS * 2 ** resends;
      this.#queue.at(againMs, () => this.transmit(from, to, againMs, deliver, resends + 1));
    };
    this.#network.send(from, to, departMs, () => settle(deliver), () => settle(sendAgain));
  }

  // ------------------------------------------------------------------------------ worse than any network

  readonly connectLoosely: Connect = (process, port, { opened }) => {
    const near = this.openLoosely(process, port);
    process.soon(() => {
      if (near.isOpen) opened(near);
    });
    return () => near.close();
  };

  /** The same for a client, which reads answers. It learns that nobody listens, and the node learns when it has gone. */
  readonly connectClientLoosely: Connect = (process, port, on) => {
    if (this.portAt(port) === undefined) return this.connect(process, port, on);
    const near = new Stream(process, this.portAt(port)?.process);
    const reset = () => process.handle(() => near.break(RESET));
    near.way = {
      carry: (bytes) => this.writeLoosely(near, port, bytes, reset),
      closed: () => {
        const far = near.other;
        if (far?.isOpen === true) this.#queue.after(0, () => far.process.handle(() => far.end()));
      },
    };
    process.soon(() => {
      if (near.isOpen) on.opened(near);
    });
    return () => near.close();
  };

  /** Opens a connection at once. */
  openLoosely(process: Process, port: number): Stream {
    const near = new Stream(process, this.#ports.get(port)?.process);
    near.way = { carry: (bytes) => this.writeLoosely(near, port, bytes), closed: () => {} };
    return near;
  }

  /** Sends a loose write. If nobody listens there, the write is lost and `refused` is called. */
  writeLoosely(near: Stream, port: number, bytes: Uint8Array, refused?: () => void): void {
    const { process } = near;
    const to = this.#ports.get(port)?.process.end;
    if (to === undefined) return;
    const send = (sent: Uint8Array) =>
      this.#sendLoosely(process, to, sent, () => {
        const target = this.portAt(port);
        if (!near.isWanted()) return;
        if (target !== undefined) target.process.handle(() => this.#arriveLoosely(near, target, sent));
        else if (refused !== undefined) this.#network.send(to, process.end, this.#queue.nowMs, refused);
      });
    if (this.watch === undefined) send(bytes);
    else this.watch(process.end, to, bytes, send);
  }

  #arriveLoosely(near: Stream, target: VirtualPort, bytes: Uint8Array): void {
    let far = near.other;
    if (far?.isOpen !== true) {
      far = new Stream(target.process, near.process);
      near.other = far;
      const carry = (answer: Uint8Array) =>
        this.#sendLoosely(
          target.process,
          near.process.end,
          answer,
          () => near.process.handle(() => near.arrive(answer)),
        );
      far.way = { carry, closed: () => {} };
      target.accept(far);
    }
    far.arrive(bytes);
    if (!near.isOpen) far.end(); // "connect, send, close"
  }

  #sendLoosely(from: Process, to: End, bytes: Uint8Array, deliver: () => void): void {
    const { onLost } = this;
    const departMs = Math.max(from.trueMs, this.#queue.nowMs);
    this.#network.send(
      from.end,
      to,
      departMs,
      deliver,
      onLost && ((why) => onLost(from.end, to, bytes, why)),
    );
  }
}

/** One direction of a connection. What is sent arrives in order. */
class Line {
  readonly #from: Process;
  readonly #to: Process;
  readonly #streams: Streams;
  #sentCount = 0;
  #arrivedCount = 0;
  /** What arrived too early, because it has overtaken something. */
  readonly #early = new Map<number, () => void>();

  constructor(from: Process, to: Process, streams: Streams) {
    this.#from = from;
    this.#to = to;
    this.#streams = streams;
  }

  /** Calls `deliver` in a turn of the other side, or `undeliverable` if that process has ended. */
  send(deliver: () => void, undeliverable: () => void = () => {}): void {
    const number = this.#sentCount++;
    this.#streams.transmit(this.#from.end, this.#to.end, this.#from.trueMs, () => {
      if (!this.#to.isAlive) return undeliverable();
      this.#early.set(number, deliver);
      for (let next = this.#take(); next !== undefined; next = this.#take()) this.#to.handle(next);
    });
  }

  #take(): (() => void) | undefined {
    const next = this.#early.get(this.#arrivedCount);
    if (next !== undefined) this.#early.delete(this.#arrivedCount++);
    return next;
  }
}

function join(from: Stream, to: Stream, line: Line): void {
  from.other = to;
  from.isPaced = true;
  const reset = () => from.process.handle(() => from.break(RESET));
  from.way = {
    carry: (bytes) => line.send(() => to.isOpen ? to.arrive(bytes) : reset(), reset),
    closed: () => line.send(() => to.end()),
  };
}
