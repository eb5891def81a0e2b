/**
 * The events of the server after which a replica must not go on.
 *
 * @module
 */
import { OutdatedProgramError } from "../state_machine/mod.ts";
import type { NodeId, RaftEvent } from "../raft/mod.ts";
import { DivergedError } from "./errors.ts";

/** Call it before anything is sent or answered: nobody may see an unsound state. */
export function requireSoundState(events: readonly RaftEvent[], self: NodeId, programName: string): void {
  for (const event of events) {
    if (event.kind === "diverged" && event.node === self) throw new DivergedError(event);
    if (event.kind === "disputed" || event.kind === "contradicted") throw new DivergedError(event);
    if (event.kind === "outdatedProgram") throw new OutdatedProgramError(programName, event.neededVersion);
  }
}
