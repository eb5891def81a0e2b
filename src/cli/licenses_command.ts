/**
 * `drafty licenses` prints the notices that must accompany the executable.
 *
 * @module
 */
import { LICENSES } from "../api/web/mod.ts";
import { defineCommand } from "./command.ts";

export default [defineCommand({
  name: "licenses",
  summary: "print the licenses of drafty and its libraries",
  options: {},
  details: `Include this text when you redistribute the executable.`,
  examples: ["drafty licenses", "drafty licenses > licenses.txt"],
  run: () => ({ text: LICENSES }),
})];
