/**
 * Ports and connections on the simulated network.
 *
 * Reliable connections behave like TCP: bytes arrive once and in order, delayed by retransmission. On
 * unreliable connections, each write travels independently and can be lost, duplicated or reordered. Nodes
 * must tolerate that from peers, because any message may use a new connection.
 *
 * @module
 */
import type { AcceptFailure, ByteStream, Port } from "../../src/runtime/mod.ts";
import type { EventQueue } from "./event_queue.ts";
import type { HostId, Network } from "./network.ts";
import type { Connect, Process } from "./process.ts";
import { RESET, Stream } from "./stream.ts";

/** The initial retransmission timeout, which doubles on each retry. */
const RESEND_AFTER_MS = 200;
const MAX_RESENDS = 8;

/**
 * The error of a connection that was refused. It is preallocated, because capturing a stack trace costs as
 * much as ten simulated events.
 */
const REFUSED = Object.assign(new Error("Connection refused"), { code: "ECONNREFUSED" });

export class VirtualPort implements Port {
  readonly process: Process;
  /** Wraps each accepted connection. */
  wrap: ((stream: ByteStream) => ByteStream) | undefined;
  #serve: ((stream: ByteStream) => void) | undefined;
  #isOpen = true;
  #accepted: Stream[] = [];

  constructor(process: Process) {
    this.process = process;
  }

  get isOpen(): boolean {
    return this.#isOpen && this.process.isAlive;
  }

  start(serve: (stream: ByteStream) => void, _onError: (failure: AcceptFailure) => void): void {
    this.#serve = serve;
  }

  close(onClosed: () => void): void {
    this.#isOpen = false;
    this.process.soon(onClosed);
  }

  /** Resets the open connections, and refuses new ones. */
  disconnect(): void {
    this.#isOpen = false;
    this.#serve = undefined;
    for (const stream of this.#accepted) this.process.handle(() => stream.fail(RESET));
  }

  accept(stream: Stream): void {
    this.#accepted = [...this.#accepted.filter(({ isOpen }) => isOpen), stream];
    if (this.#serve === undefined) stream.close();
    else this.#serve(this.wrap?.(stream) ?? stream);
  }
}

/**
 * Intercepts a write on an unreliable connection, such as a peer link, before it enters the network. It sees
 * only the writes of the end that opened the connection. Call `send` to forward the write.
 */
export type WriteInterceptor = (
  from: HostId,
  to: HostId,
  bytes: Uint8Array,
  send: (bytes: Uint8Array) => void,
) => void;

export class Streams {
  readonly #queue: EventQueue;
  readonly #network: Network;
  readonly #ports = new Map<number, VirtualPort>();
  interceptor: WriteInterceptor | undefined;
  /** Divides an unreliable write into parts that travel independently. */
  split: ((bytes: Uint8Array) => Uint8Array[]) | undefined;
  /** Returns what remains of an unreliable write when the network delivers it for the second time. */
  duplicate: ((from: HostId, to: HostId, bytes: Uint8Array) => Uint8Array) | undefined;
  /** The socket buffer of new reliable connections. A small one causes partial writes. */
  bufferBytes = Infinity;
  /** Called for each unreliable write that the network drops. */
  onLost: ((from: HostId, to: HostId, bytes: Uint8Array, reason: "lost" | "cut") => void) | undefined;

  constructor(queue: EventQueue, network: Network) {
    this.#queue = queue;
    this.#network = network;
  }

  /** Binds a port. Throws if it is in use. */
  open(process: Process, port: number): VirtualPort {
    if (this.#ports.get(port)?.isOpen === true) throw new Error(`port ${port} is in use`);
    const listener = new VirtualPort(process);
    this.#ports.set(port, listener);
    return listener;
  }

  portAt(port: number): VirtualPort | undefined {
    const found = this.#ports.get(port);
    return found?.isOpen === true ? found : undefined;
  }

  // Reliable connections

  readonly connect: Connect = (process, port, { onConnect, onError }) => {
    let isActive = true;
    const refuse = () => {
      if (isActive) onError(REFUSED);
    };
    const target = this.#ports.get(port);
    if (target === undefined) {
      this.#queue.after(0, () => process.handle(refuse));
      return () => isActive = false;
    }
    const local = new Stream(process, target.process);
    const outbound = new OrderedChannel(process, target.process, this);
    const inbound = new OrderedChannel(target.process, process, this);
    outbound.send(() => {
      if (!target.isOpen) return inbound.send(refuse);
      const remote = new Stream(target.process, process);
      local.bufferBytes = remote.bufferBytes = this.bufferBytes;
      join(local, remote, outbound);
      join(remote, local, inbound);
      if (!isActive) local.transport?.close(); // it was closed before it had a transport
      inbound.send(() => {
        if (isActive) onConnect(local);
      });
      target.accept(remote);
    }, () => inbound.send(refuse));
    return () => {
      isActive = false;
      local.close();
    };
  };

  /**
   * Sends one message of a reliable connection. Retransmits it on loss, up to `MAX_RESENDS` times, and calls
   * `deliver` at most once.
   */
  transmit(from: HostId, to: HostId, departMs: number, deliver: () => void, resends = 0): void {
    let isSettled = false;
    const settle = (run: () => void) => {
      if (isSettled) return;
      isSettled = true;
      run();
    };
    const retransmit = () => {
      if (resends === MAX_RESENDS) return;
      const retryAtMs = Math.max(departMs, this.#queue.nowMs) + RESEND_AFTER_MS * 2 ** resends;
      this.#queue.at(retryAtMs, () => this.transmit(from, to, retryAtMs, deliver, resends + 1));
    };
    this.#network.send(from, to, departMs, () => settle(deliver), () => settle(retransmit));
  }

  // Unreliable connections

  readonly connectUnreliable: Connect = (process, port, { onConnect }) => {
    const local = this.openUnreliable(process, port);
    process.soon(() => {
      if (local.isOpen) onConnect(local);
    });
    return () => local.close();
  };

  /**
   * Opens a client connection on which each write can be lost, duplicated or reordered. Unlike with
   * `connectUnreliable`, the client sees refused connections and resets, and the node sees disconnects.
   */
  readonly connectClientUnreliable: Connect = (process, port, callbacks) => {
    if (this.portAt(port) === undefined) return this.connect(process, port, callbacks);
    const local = new Stream(process, this.portAt(port)?.process);
    const reset = () => process.handle(() => local.fail(RESET));
    local.transport = {
      send: (bytes) => this.writeUnreliable(local, port, bytes, reset),
      close: () => {
        const remote = local.remote;
        if (remote?.isOpen === true) this.#queue.after(0, () => remote.process.handle(() => remote.end()));
      },
    };
    process.soon(() => {
      if (local.isOpen) callbacks.onConnect(local);
    });
    return () => local.close();
  };

  /** Opens an unreliable connection synchronously. */
  openUnreliable(process: Process, port: number): Stream {
    const local = new Stream(process, this.#ports.get(port)?.process);
    local.transport = { send: (bytes) => this.writeUnreliable(local, port, bytes), close: () => {} };
    return local;
  }

  /**
   * Sends one write to `port` as an independent message, which can be lost, duplicated or reordered. If the
   * port is closed when the write arrives, the write is dropped and a refusal is sent back, which calls
   * `refused`.
   */
  writeUnreliable(local: Stream, port: number, bytes: Uint8Array, refused?: () => void): void {
    const { process } = local;
    const to = this.#ports.get(port)?.process.hostId;
    if (to === undefined) return;
    const send = (sent: Uint8Array) =>
      this.#sendUnreliable(process, to, sent, (part) => {
        const target = this.portAt(port);
        if (!local.shouldDeliver()) return;
        if (target !== undefined) target.process.handle(() => this.#deliverUnreliable(local, target, part));
        else if (refused !== undefined) this.#network.send(to, process.hostId, this.#queue.nowMs, refused);
      });
    if (this.interceptor === undefined) send(bytes);
    else this.interceptor(process.hostId, to, bytes, send);
  }

  #deliverUnreliable(local: Stream, target: VirtualPort, bytes: Uint8Array): void {
    let remote = local.remote;
    if (remote?.isOpen !== true) {
      remote = new Stream(target.process, local.process);
      local.remote = remote;
      const send = (response: Uint8Array) =>
        this.#sendUnreliable(
          target.process,
          local.process.hostId,
          response,
          (part) => local.process.handle(() => local.receive(part)),
        );
      remote.transport = { send, close: () => {} };
      target.accept(remote);
    }
    remote.receive(bytes);
    if (!local.isOpen) remote.end(); // a one-shot sender has already closed
  }

  #sendUnreliable(from: Process, to: HostId, bytes: Uint8Array, deliver: (part: Uint8Array) => void): void {
    const { onLost } = this;
    const departMs = Math.max(from.trueMs, this.#queue.nowMs);
    for (const part of this.split?.(bytes) ?? [bytes]) {
      let hasArrived = false;
      const arrive = () => {
        const arrived = hasArrived ? this.duplicate?.(from.hostId, to, part) ?? part : part;
        hasArrived = true;
        if (arrived.length > 0) deliver(arrived);
      };
      this.#network.send(
        from.hostId,
        to,
        departMs,
        arrive,
        onLost && ((reason) => onLost(from.hostId, to, part, reason)),
        part,
      );
    }
  }
}

/** One direction of a reliable connection. */
class OrderedChannel {
  readonly #from: Process;
  readonly #to: Process;
  readonly #streams: Streams;
  #sentCount = 0;
  #arrivedCount = 0;
  /** Out-of-order arrivals, by sequence number. */
  readonly #outOfOrder = new Map<number, () => void>();

  constructor(from: Process, to: Process, streams: Streams) {
    this.#from = from;
    this.#to = to;
    this.#streams = streams;
  }

  /** Runs `deliver` in the receiving process, or calls `undeliverable` if that process is dead. */
  send(deliver: () => void, undeliverable: () => void = () => {}): void {
    const number = this.#sentCount++;
    this.#streams.transmit(this.#from.hostId, this.#to.hostId, this.#from.trueMs, () => {
      if (!this.#to.isAlive) return undeliverable();
      this.#outOfOrder.set(number, deliver);
      for (let next = this.#take(); next !== undefined; next = this.#take()) this.#to.handle(next);
    });
  }

  #take(): (() => void) | undefined {
    const next = this.#outOfOrder.get(this.#arrivedCount);
    if (next !== undefined) this.#outOfOrder.delete(this.#arrivedCount++);
    return next;
  }
}

function join(from: Stream, to: Stream, channel: OrderedChannel): void {
  from.remote = to;
  from.hasFlowControl = true;
  const reset = () => from.process.handle(() => from.fail(RESET));
  from.transport = {
    send: (bytes) => channel.send(() => to.isOpen ? to.receive(bytes) : reset(), reset),
    close: () => channel.send(() => to.end()),
  };
}
