/**
 * fast-check, configured to honor `maxLength`. By default it generates at most about ten items, so a test
 * meant for 150 steps would pass without ever seeing that many.
 *
 * @module
 */
import fc from "fast-check";

fc.configureGlobal({ defaultSizeToMaxWhenMaxSpecified: true });

export default fc;
