/**
 * Project-specific rules for `deno lint`.
 *
 * @module
 */

export const MAX_FUNCTION_LINES = 100;

const plugin: Deno.lint.Plugin = {
  name: "drafty",
  rules: {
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
