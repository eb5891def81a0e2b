/**
 * fast-check as all tests use it. By itself it makes about ten items at most, whatever `maxLength` says: a test of 150
 * steps, or of 100,000 bytes, would pass without having seen them.
 *
 * @module
 */
import fc from "fast-check";

fc.configureGlobal({ defaultSizeToMaxWhenMaxSpecified: true });

export default fc;
