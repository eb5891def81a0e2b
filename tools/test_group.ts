/**
 * Runs several test files as one: `deno test tools/test_group.ts -- FILE...`
 *
 * Deno starts an engine for each test file, and loads and compiles drafty anew in each. Most files take longer for that
 * than for their tests. A failure still names the file and the line of its test.
 *
 * @module
 */
for (const path of Deno.args) await import(new URL(`../${path}`, import.meta.url).href);
