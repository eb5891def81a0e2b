import { assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import config from "../../deno.json" with { type: "json" };
import plugin, { MAX_COMMENT_COLUMNS, MAX_FUNCTION_LINES } from "../../tools/lint_plugin.ts";

Deno.test("max-function-lines reports functions, arrow functions and methods over the limit", () => {
  for (const template of ["function f() {BODY}", "const f = () => {BODY};", "class C { #f() {BODY} }"]) {
    const countErrors = (lines: number) =>
      Deno.lint.runPlugin(plugin, "example.ts", template.replace("BODY", "\n".repeat(lines - 1))).length;
    assertEquals([countErrors(MAX_FUNCTION_LINES), countErrors(MAX_FUNCTION_LINES + 1)], [0, 1], template);
  }
});

Deno.test("exhaustive-switch reports a switch whose missing case the compiler would accept", () => {
  const countErrors = (code: string) => Deno.lint.runPlugin(plugin, "example.ts", code).length;
  assertEquals(countErrors("function f(): void { switch (k) { case 'a': return; } }"), 1);
  assertEquals(countErrors("function f(): number { switch (k) { case 'a': return 1; } return 2; }"), 1);
  assertEquals(countErrors("function f(): number { switch (k) { case 'a': return 1; } }"), 0);
  assertEquals(countErrors("function f(): void { switch (k) { default: k satisfies never; } }"), 0);
});

Deno.test("comment-width reports wide comments in the product, except URLs, tables and code", () => {
  assertEquals(MAX_COMMENT_COLUMNS, config.fmt.lineWidth);
  const path = fileURLToPath(new URL("../../src/example.ts", import.meta.url));
  const countErrors = (template: string) =>
    Deno.lint.runPlugin(plugin, path, template.replace("TEXT", "x".repeat(MAX_COMMENT_COLUMNS - 3))).length;
  for (const code of ["// TEXT.", "f(); // TEXT", "/**\n * TEXT.\n */"]) {
    assertEquals(countErrors(code), 1, code);
  }
  for (const code of ["// TEXT", "// https://TEXT", "/**\n * | TEXT |\n * ```\n * TEXT();\n * ```\n */"]) {
    assertEquals(countErrors(code), 0, code);
  }
});
