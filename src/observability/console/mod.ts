/**
 * The console of a node: the commands that people can type there, and the messages that it shows.
 *
 * @module
 */
export { CONSOLE_COMMANDS, type ConsoleNode, type LinkReport } from "./commands.ts";
export { Consoles } from "./consoles.ts";
export { textOfMembership } from "./entries.ts";
export {
  detailsOfEvent,
  type Log,
  LOG_LEVELS,
  type LogDetails,
  type LogFields,
  type LogLevel,
  snakeCase,
} from "../log/log.ts";
export { type MessageCounts, Narrator } from "../log/message_logger.ts";
export { Sightings } from "../log/activity.ts";
