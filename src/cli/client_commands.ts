/**
 * The part of the command table that also runs in the REPL.
 *
 * @module
 */
import type { CommandTable } from "./command.ts";
import { QUICK_COMMANDS } from "./quick/quick_commands.ts";

export const CLIENT_COMMANDS: CommandTable = {
  ...QUICK_COMMANDS,
  "backup": () => import("./commands/backup/backup_command.ts"),
  "revert": () => import("./commands/backup/revert_command.ts"),
  "export": () => import("./commands/backup/export_command.ts"),
  "import": () => import("./commands/backup/import_command.ts"),
};
