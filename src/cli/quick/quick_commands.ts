/**
 * The part of the command table that is in the quick bundle (`quick.ts`). Whatever one of these commands
 * imports slows down the start of them all, so a command that needs much code belongs in another table.
 *
 * @module
 */
import type { CommandTable } from "../command.ts";

export const QUICK_COMMANDS: CommandTable = {
  "put set putrnd delete del increment touch": () => import("../commands/client/write_commands.ts"),
  "get list ls data show": () => import("../commands/client/read_commands.ts"),
  "watch": () => import("../commands/client/watch_command.ts"),
  "atomic": () => import("../commands/client/atomic_command.ts"),
  "db": () => import("../commands/client/db_commands.ts"),
  "history": () => import("../commands/client/history_commands.ts"),
  "machine": () => import("../commands/client/machine_commands.ts"),
  "lock elect": () => import("../commands/lock/lock_command.ts"),
  "locks lease": () => import("../commands/lock/lease_commands.ts"),
  "queue": () => import("../commands/queue/queue_commands.ts"),
  "status": () => import("../commands/cluster/status_command.ts"),
  "explain": () => import("../commands/cluster/explain_command.ts"),
  "bootstrap resume": () => import("../commands/cluster/start_commands.ts"),
  "member members register deregister transfer ping snapshot": () =>
    import("../commands/cluster/member_commands.ts"),
};
