/**
 * The packed tarball, in the ways in which teams load a package. Each program tests a handler in a fixture, and runs it on a bus.
 *
 * `DACAPO` names the binary. `DACAPO_CLIENTS` names the directory of `service/build-clients`, with Jest and esbuild in `hooks`.
 */

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";

const { DACAPO = "dacapo", DACAPO_CLIENTS = "" } = process.env;
const TOOLS = join(DACAPO_CLIENTS, "hooks/node_modules/.bin");
const REQUIRES = 'const { Fixture, Service } = require("dacapo");';
const IMPORTS = 'import { Fixture, Service } from "dacapo";';
const MAIN = `
  async function main(key) {
    const service = new Service(key, () => 0, { warn: (text) => console.log(text) });
    service.on(key, (_, step) => step.emit("Confirmed", key, null));
    const [inFixture] = await new Fixture(service).handle({ type: key, key });
    await service.start();
    await service.publish({ type: key, key });
    for await (const event of service.follow({ types: ["Confirmed"] })) if (event.key === key) break;
    await service.stop();
    console.log(key, inFixture.type, "require" in globalThis);
  }`;

const folder = mkdtempSync(join(tmpdir(), "package-"));
const [project, elsewhere] = [join(folder, "project"), join(folder, "elsewhere")];
const bus = spawn(DACAPO, ["serve", "--json", "--db", join(folder, "bus.db"), "--listen", "127.0.0.1:0"]);
const [listening] = (await once(createInterface(bus.stdout), "line")) as [string];
const env = { PATH: process.env.PATH, DACAPO_BUS: (JSON.parse(listening) as { bus: string }).bus };

function run(command: string, ...words: string[]): string {
  return execFileSync(command, words, { cwd: project, env, encoding: "utf8", stdio: "pipe", timeout: 120_000 });
}

function install(): void {
  const [packages, installed] = [join(DACAPO_CLIENTS, "packages"), join(project, "node_modules/dacapo")];
  const tarball = readdirSync(packages).find((it) => it.endsWith(".tgz")) ?? assert.fail(`${packages} has no tarball`);
  mkdirSync(installed, { recursive: true });
  run("tar", "-xzf", join(packages, tarball), "--strip-components=1", "-C", installed);
  for (const name of ["ws", "@types"]) symlinkSync(join(DACAPO_CLIENTS, "typescript/node_modules", name), join(project, "node_modules", name));
  writeFileSync(join(project, "package.json"), "{}");
}

function written(name: string, ...parts: string[]): string {
  writeFileSync(join(project, name), parts.join("\n"));
  return name;
}

try {
  install();

  await test("it can be required by a Node that cannot require a module", () => {
    const flags = process.allowedNodeEnvironmentFlags.has("--experimental-require-module") ? ["--no-experimental-require-module"] : [];
    assert.equal(run("node", ...flags, written("required.js", REQUIRES, MAIN, 'main("required");')), "required Confirmed false\n");
  });

  await test("a Node that can require a module loads one copy", () => {
    const compares = 'import("dacapo").then((it) => console.log(it.Service === Service || !process.features.require_module));';
    assert.equal(run("node", written("both.js", REQUIRES, compares)), "true\n");
  });

  await test("the adapter for Express loads in both forms", () => {
    const loads = 'import("dacapo/express").then((it) => console.log(typeof it.serve, typeof require("dacapo/express").serve));';
    for (const flags of [[], ["--no-experimental-require-module"]]) assert.equal(run("node", ...flags, written("adapter.js", loads)), "function function\n");
  });

  await test("it loads under the defaults of Jest", () => {
    const printed = run(join(TOOLS, "jest"), written("shop.test.js", REQUIRES, MAIN, 'test("shop", () => main("jest"), 100_000);'));
    assert.match(printed, /jest Confirmed/);
    assert.doesNotMatch(printed, /no thread/);
  });

  for (const [format, ending] of [["cjs", "cjs"], ["esm", "mjs"]]) {
    await test(`a bundle of the format ${format} runs without node_modules`, () => {
      const [source, bundle] = [written("bundled.js", IMPORTS, MAIN, `main("${format}");`), join(elsewhere, `shop.${ending}`)];
      run(join(TOOLS, "esbuild"), source, "--bundle", "--platform=node", `--format=${format}`, `--outfile=${bundle}`);
      assert.match(run("node", bundle), new RegExp(`^${format} Confirmed false$`, "m"));
    });
  }

  await test("a step in a bundle without a source map waits for its own work, and not for that of a library", () => {
    written("node_modules/pool.js", "async function maintain() { await new Promise(() => {}); }", "export function query() { maintain(); }");
    const late = `
      import { setTimeout as sleep } from "node:timers/promises";
      import { query } from "pool";
      const fixture = new Fixture(new Service("shop", () => 0));
      const events = await fixture.decide((step) => [query(), sleep(5).then(() => step.emit("Reserved", "tea", null))]);
      console.log(events.length);`;
    const bundle = join(elsewhere, "late.mjs");
    run(join(TOOLS, "esbuild"), written("late.js", IMPORTS, late), "--bundle", "--platform=node", "--format=esm", `--outfile=${bundle}`);
    assert.equal(run("node", bundle).trim(), "1");
  });

  await test("its types are found from CommonJS and from a module", () => {
    const typed = `
      export async function counts(service: Service<number, { Taken: { count: number }; Confirmed: null }>): Promise<number[]> {
        return (await new Fixture(service).typed().tick("sweep")).map((event) => (event.type === "Taken" ? event.data.count : 0));
      }`;
    const files = ["typed.cts", "typed.mts"].map((name) => written(name, IMPORTS, typed));
    assert.equal(run(join(TOOLS, "tsc"), "--noEmit", "--strict", "--skipLibCheck", "--types", "node", "--module", "node16", ...files), "");
  });

  await test("a callback that throws fails its step, also if the program swallows unhandled rejections", () => {
    const swallowing = `
      process.on("unhandledRejection", () => {});
      const take = async (step, key) => {
        await step.state(key);
        if (key === "b") throw new Error("none left");
        step.emit("Taken", key, null);
      };
      const fixture = new Fixture(new Service("shop", () => 0).fold("Taken", (count) => count + 1));
      fixture.decide((step) => ["a", "b"].forEach((key) => take(step, key))).catch((error) => console.log(error.message, fixture.events.length));`;
    assert.equal(run("node", written("swallowing.mjs", IMPORTS, swallowing)).trim(), "none left 0");
  });
} finally {
  bus.kill();
  await once(bus, "exit");
  rmSync(folder, { recursive: true });
}
