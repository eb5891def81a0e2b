/** Preloaded to imitate a Deno release that has removed `openFromRid`. */
import process from "node:process";

Reflect.get(process, "binding")("tcp_wrap").TCP.prototype.openFromRid = undefined;
