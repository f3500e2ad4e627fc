import js from "@eslint/js";
import stylistic from "@stylistic/eslint-plugin";
import globals from "globals";

export default [
  { ignores: ["**/bin/", "**/obj/", "**/artifacts/", "**/TestResults/", "**/.run/"] },
  js.configs.recommended,
  { files: ["**/*.js"], languageOptions: { globals: globals.browser } },
  { files: ["**/*.mjs"], languageOptions: { globals: globals.node } },
  {
    plugins: { "@stylistic": stylistic },
    rules: {
      "curly": "error",
      "eqeqeq": ["error", "always", { null: "ignore" }],
      "no-multi-assign": "error",
      "no-nested-ternary": "error",
      "no-return-assign": "error",
      // Without this, a forgotten local variable would silently be one of the browser's globals.
      "no-restricted-globals": ["error", "close", "event", "history", "length", "name", "open", "status", "top"],
      "no-sequences": "error",
      "no-shadow": "error",
      "no-var": "error",
      "one-var": ["error", "never"],
      "prefer-const": "error",
      "@stylistic/brace-style": "error",
      "@stylistic/indent": ["error", 2, { SwitchCase: 1 }],
      "@stylistic/max-len": ["error", 120],
      "@stylistic/max-statements-per-line": "error",
      "@stylistic/no-trailing-spaces": "error",
      "@stylistic/semi": "error",
    },
  },
];
