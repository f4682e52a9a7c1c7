/** Translates dist/src, which `tsc` has written, to dist/commonjs. That is for Jest, and for a Node that cannot `require` a module. */

import { mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";

import typescript from "typescript";

const [FROM, TO] = ["dist/src", "dist/commonjs"];
const OWN_URL = 'require("node:url").pathToFileURL(__filename).href';
const compilerOptions = { target: "ES2022", module: "CommonJS", esModuleInterop: true };

function translated(source) {
  return typescript.transpileModule(source.replaceAll("import.meta.url", OWN_URL), { compilerOptions }).outputText;
}

mkdirSync(TO, { recursive: true });
writeFileSync(`${TO}/package.json`, '{ "type": "commonjs" }\n');
for (const file of readdirSync(FROM)) {
  const source = readFileSync(`${FROM}/${file}`, "utf8");
  writeFileSync(`${TO}/${file}`, file.endsWith(".js") ? translated(source) : source);
}
