/**
 * The command table, which drives dispatch, help, completion and `docs/reference/cli.md`.
 *
 * @module
 */
import { CLIENT_COMMANDS } from "./client_commands.ts";
import type { CommandTable } from "./command.ts";

export const COMMANDS: CommandTable = {
  ...CLIENT_COMMANDS,
  "serve": () => import("./commands/serve/serve_command.ts"),
  "dev": () => import("./commands/setup/dev_command.ts"),
  "init": () => import("./commands/setup/init_command.ts"),
  "config": () => import("./commands/setup/config_command.ts"),
  "client": () => import("./repl/prompt.ts"),
  "console": () => import("./repl/console_command.ts"),
  "token": () => import("./commands/security/token_command.ts"),
  "cert": () => import("./commands/security/cert_command.ts"),
  "permissions": () => import("./commands/serve/permissions_command.ts"),
  "restore": () => import("./commands/data_dir/restore_command.ts"),
  "log": () => import("./commands/data_dir/log_command.ts"),
  "check": () => import("./commands/data_dir/check_command.ts"),
  "adopt": () => import("./commands/data_dir/adopt_command.ts"),
  "recover": () => import("./commands/data_dir/recover_command.ts"),
  "demo": () => import("./commands/demo/demo.ts"),
  "playground": () => import("./commands/playground/playground_command.ts"),
  "bench": () => import("./commands/bench/bench_command.ts"),
  "licenses": () => import("./licenses_command.ts"),
  "completion": async () => ({
    default: [(await import("./completion_command.ts")).defineCompletion(COMMANDS)],
  }),
};
