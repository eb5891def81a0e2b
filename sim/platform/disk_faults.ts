/**
 * Fault probabilities and counters for the simulated disk.
 *
 * @module
 */

/**
 * The probability of each disk fault, from 0 (the default) to 1. The probabilities can be changed at any
 * time.
 */
export interface DiskFaults {
  /** An append writes only some of its bytes. */
  shortWrite: number;
  appendError: number;
  syncError: number;
  renameError: number;
  /** An fsync reports success without making anything durable. */
  lyingSync: number;
  /** On a crash, per unsynced sector: the sector is lost. */
  loseSector: number;
  /** On a crash, per file: the file is cut off within its unsynced bytes. */
  loseTail: number;
  /** On a crash, per surviving unsynced sector: only a prefix was written. Real disks do not do this. */
  tearInsideSector: number;
  /** On a crash, per unsynced directory change or truncation: the change is undone. */
  loseNameChange: number;
}

/** How often each fault was injected. */
export type DiskFaultCounts = { [Name in DiskFaultName]: number };
/** The faults that have a probability. */
export type DiskProbability = keyof DiskFaults;
export type DiskFaultName =
  | DiskProbability
  | "stall"
  | "interruptedSync"
  | "noSpace"
  | "bitFlip"
  | "crash"
  | "wipe";

export const NO_FAULTS: Readonly<DiskFaults> = {
  shortWrite: 0,
  appendError: 0,
  syncError: 0,
  renameError: 0,
  lyingSync: 0,
  loseSector: 0,
  loseTail: 0,
  tearInsideSector: 0,
  loseNameChange: 0,
};

export const ZERO_COUNTS: Readonly<DiskFaultCounts> = {
  shortWrite: 0,
  appendError: 0,
  syncError: 0,
  renameError: 0,
  lyingSync: 0,
  stall: 0,
  interruptedSync: 0,
  loseSector: 0,
  loseTail: 0,
  tearInsideSector: 0,
  loseNameChange: 0,
  noSpace: 0,
  bitFlip: 0,
  crash: 0,
  wipe: 0,
};

/** A balanced mix of crash faults, for tests and as the simulator's baseline. */
export const CRASH_FAULTS: Readonly<Partial<DiskFaults>> = {
  loseSector: 0.3,
  loseTail: 0.5,
  loseNameChange: 0.5,
};
