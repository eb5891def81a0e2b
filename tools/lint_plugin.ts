/**
 * Project-specific rules for `deno lint`.
 *
 * @module
 */
import { relative } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("..", import.meta.url));

export const MAX_FUNCTION_LINES = 100;
/** The `lineWidth` in `deno.json`. `deno fmt` applies it to code, but does not wrap comments. */
export const MAX_COMMENT_COLUMNS = 110;

const MAY_RETURN_NOTHING = /\b(void|undefined|unknown|Generator)\b|\b(Sliced|DiskTask)$/;

/** The declared return type of the function that ends with `statement`, if there is one. */
function findReturnTypeIfLast(statement: Deno.lint.SwitchStatement): Deno.lint.Node | undefined {
  const block = statement.parent;
  if (block.type !== "BlockStatement" || block.body.at(-1) !== statement) return undefined;
  return (block.parent as { returnType?: Deno.lint.Node }).returnType;
}

/** URLs, table rows and fenced code cannot be wrapped, so they never count as too wide. */
function isTooWide(commentLines: string): boolean {
  const prose = commentLines.replace(/```[^]*?```/g, "");
  return prose.split("\n").some((line) =>
    line.length > MAX_COMMENT_COLUMNS && !/:\/\/|^[\s*/]*\|/.test(line)
  );
}

const plugin: Deno.lint.Plugin = {
  name: "drafty",
  rules: {
    // The compiler notices a missing case only if the function would then end without the value that it must return.
    "exhaustive-switch": {
      create: (context) => ({
        SwitchStatement(node) {
          // A test that skips a kind fails its assertions.
          if (/(^|[\\/])tests[\\/]/.test(context.filename)) return;
          // Kinds are strings. The tags of a binary format are an open set, and a `default` has no test.
          const hasOnlyKinds = node.cases.every(({ test }) =>
            test?.type === "Literal" && typeof test.value === "string"
          );
          if (!hasOnlyKinds) return;
          const returnType = findReturnTypeIfLast(node);
          if (returnType && !MAY_RETURN_NOTHING.test(context.sourceCode.getText(returnType))) return;
          context.report({
            node: node.discriminant,
            message:
              "a new kind would be skipped silently; add `default: VALUE satisfies never`, or another default",
          });
        },
      }),
    },
    "comment-width": {
      create: (context) => ({
        Program() {
          if (!/^(src|packraft)[\\/]/.test(relative(ROOT, context.filename))) return;
          const { text } = context.sourceCode;
          for (const { range } of context.sourceCode.getAllComments()) {
            const lineStart = text.lastIndexOf("\n", range[0]) + 1;
            if (!isTooWide(text.slice(lineStart, range[1]))) continue;
            context.report({
              range,
              message: `comment is wider than ${MAX_COMMENT_COLUMNS} columns; wrap it`,
            });
          }
        },
      }),
    },
    "max-function-lines": {
      create(context) {
        // A test is a linear script, which splitting rarely improves.
        if (context.filename.endsWith("_test.ts")) return {};
        const check = (node: Deno.lint.Node) => {
          const lines = context.sourceCode.getText(node).split("\n").length;
          if (lines <= MAX_FUNCTION_LINES) return;
          context.report({
            node,
            message: `function has ${lines} lines, limit is ${MAX_FUNCTION_LINES}; split it`,
          });
        };
        return { FunctionDeclaration: check, FunctionExpression: check, ArrowFunctionExpression: check };
      },
    },
  },
};

export default plugin;
