// Node loads this file when it starts. The hooks report requests to applications in this process, in the format of docs/reference/hooks.md.
"use strict";

if (process.env.DACAPO_TEST_EVENTS && parseInt(process.versions.node) >= 16) install();

function install() {
  const { before } = require("./events.cjs");
  const hono = require("./hono.cjs");
  const runners = require("./runners.cjs");
  const sqlite = require("./sqlite.cjs");

  require("./server.cjs").patch();
  require("./fastify.cjs").patch();
  hono.patch(globalThis);
  if (process.env.NODE_TEST_CONTEXT) runners.patchNodeRunner();
  before(require("child_process").ChildProcess.prototype, "spawn", (_, options) => passOn(options));

  const modules = /** @type {any} */ (require("module")).prototype;
  const load = modules.load;
  modules.load = function (/** @type {string} */ path) {
    load.call(this, path);
    runners.patchModule(path, this, hono.patch);
    sqlite.patchModule(path, this.exports);
  };
}

/**
 * Keeps the hooks in a child for which a script of package.json or cross-env replaces NODE_OPTIONS.
 * @param {{ args: string[], envPairs?: string[] }} options
 */
function passOn({ args, envPairs = [] }) {
  const option = `--require=${__filename}`;
  envPairs.forEach((pair, place) => {
    if (pair.startsWith("NODE_OPTIONS=") && !pair.includes(option)) envPairs[place] = `${pair} ${option}`;
  });
  const [shell = "", flag, script] = args;
  if (shell.endsWith("sh") && flag === "-c" && script) {
    args[2] = script.replace(/(?<=^|[\s;&(])NODE_OPTIONS=/g, `NODE_OPTIONS=${option}\\ `);
  }
}
