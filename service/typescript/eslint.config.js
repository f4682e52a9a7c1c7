import typescript from "typescript-eslint";

export default [
  { ignores: ["dist", "eslint.config.js", "build-commonjs.js"] },
  ...typescript.configs.recommendedTypeChecked,
  { languageOptions: { parserOptions: { projectService: true } } },
];
