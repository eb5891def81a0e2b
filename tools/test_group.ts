/**
 * Runs several test files in one isolate: `deno test --preload=./FILE... tools/test_group.ts`
 *
 * Deno otherwise loads and compiles drafty once per file, which takes longer than most files' tests. Failures
 * still report their own file and line. Unlike a dynamic import, `--preload` needs no read permission.
 *
 * @module
 */
export {};
