/**
 * fast-check, configured to honor `maxLength`. By default it generates at most about ten items, so a test
 * meant for 150 steps would pass without ever seeing that many.
 *
 * The seed is fixed, so that a commit always gets the same inputs. `DRAFTY_PROPERTY_SEED=N` overrides it.
 *
 * @module
 */
import * as fc from "fast-check";

const variable = "DRAFTY_PROPERTY_SEED";
const isReadable = Deno.permissions.querySync({ name: "env", variable }).state === "granted";
const seed = Number((isReadable && Deno.env.get(variable)) || 1);

fc.configureGlobal({ defaultSizeToMaxWhenMaxSpecified: true, seed });

export default fc;
