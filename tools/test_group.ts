/**
 * Runs several test files as one: `deno test --preload=./FILE... tools/test_group.ts`
 *
 * Deno starts an engine for each test file, and loads and compiles drafty anew in each. Most files take longer for that
 * than for their tests. A failure still names the file and the line of its test. To import the files here would need the
 * permission to read.
 *
 * @module
 */
export {};
