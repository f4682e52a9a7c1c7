/** Translates dist/src, which `tsc` has written, to dist/commonjs. That is for Jest, which cannot `require` a module. */

import { execSync } from "node:child_process";
import { mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";

const [FROM, BETWEEN, TO] = ["dist/src", "dist/between", "dist/commonjs"];
const OWN_URL = 'require("node:url").pathToFileURL(__filename).href';

for (const folder of [BETWEEN, TO]) {
  mkdirSync(folder, { recursive: true });
  writeFileSync(`${folder}/package.json`, '{ "type": "commonjs" }\n');
}
for (const file of readdirSync(FROM)) {
  const source = readFileSync(`${FROM}/${file}`, "utf8");
  writeFileSync(`${file.endsWith(".js") ? BETWEEN : TO}/${file}`, source.replaceAll("import.meta.url", OWN_URL));
}
const compilerOptions = { allowJs: true, noCheck: true, module: "CommonJS", outDir: "../commonjs" };
writeFileSync(`${BETWEEN}/tsconfig.json`, JSON.stringify({ compilerOptions }));
execSync(`tsc --project ${BETWEEN}`, { stdio: "inherit" });
rmSync(BETWEEN, { recursive: true });
