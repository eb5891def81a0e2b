/**
 * What all errors of drafty have in common, so that a program can tell them apart without reading their sentences: a
 * `code` that is stable, who has to do something about it, and fields for what the error speaks of. The message is one
 * plain line for the program that embeds drafty. It names no command: the command line says which command helps.
 *
 * @module
 */

/** Who has to do something about an error. */
export type Fault =
  /** The program that called: what it asks for, or gave, makes no sense. */
  | "caller"
  /** Whoever runs the node: its configuration, its data directory, its addresses. */
  | "operator"
  /** The machine: a disk, a lack of room. */
  | "machine"
  /** The other nodes: too few of them run, or reach each other. */
  | "cluster"
  /** Whoever sent the bytes. */
  | "sender"
  /** Nobody can: drafty, or a state machine, has a bug. */
  | "program";

/** Any error that drafty means to give: all others are bugs. */
export abstract class DraftyError extends Error {
  /** What is wrong, in one word that never changes. */
  abstract readonly code: string;
  /** Who can do something about it. */
  abstract readonly fault: Fault;
}
