/**
 * Simulates a faulty release, which stores "miscounted" wherever a command says "counted it".
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { main } from "../../src/cli/main.ts";
import { processIo } from "../../src/cli/terminal/io.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";

const { apply } = KeyValueMachine.prototype;
KeyValueMachine.prototype.apply = function (command, ...rest) {
  const text = Buffer.from(command).toString("latin1").replace("counted it", "miscounted");
  return apply.call(this, new Uint8Array(Buffer.from(text, "latin1")), ...rest);
};
Deno.exit(await main(Deno.args, processIo()));
