// Reports the cases of jest, vitest, mocha and Node's runner, and knows their clocks and mocks.
"use strict";

const { createHook } = require("async_hooks");
const { emit, before } = require("./events.cjs");
const sqlite = require("./sqlite.cjs");

/** The global object of the tests. Under jest it is that of a sandbox. @type {any} */
let sandbox = globalThis;
/** @type {any} */
let jestMocker;
/** The case that is reported. Its subtests and the cases that run beside it count as its parts. @type {unknown} */
let current;

/** @param {unknown} test @param {string} name */
function begin(test, name) {
  if (current) return;
  current = test;
  emit("case", { name });
}

/** @param {unknown} test @param {boolean} passed */
function end(test, passed) {
  if (!current || current !== test) return;
  current = undefined;
  emit("outcome", { passed });
}

/** @param {any} test @param {string} parent The field that leads to its group. */
function fullName(test, parent) {
  const names = [];
  for (let it = test; it; it = it[parent]) names.unshift(it.name);
  return names.filter((name) => name && name !== "ROOT_DESCRIBE_BLOCK" && name !== "<root>").join(" > ");
}

/** @param {string} path @param {{ exports: any }} loaded @param {(sandbox: any) => void} patchSandbox */
function patchModule(path, loaded, patchSandbox) {
  if (/\/jest-(circus\/(build\/)?runner|jasmine2\/build\/index)\.js$/.test(path)) {
    loaded.exports = loaded.exports.default ?? loaded.exports;
    before(loaded, "exports", (_, _all, _project, environment, runtime) => {
      patchJest(environment, runtime);
      patchSandbox(environment.global);
    });
  } else if (/\/mocha\/lib\/runner\.c?js$/.test(path)) {
    before((loaded.exports.Runner ?? loaded.exports).prototype, "emit", (_, event, test) => {
      if (event === "test" || event === "suite end") end(current, false);
      if (event === "test") begin(test, test.fullTitle());
      if (event === "test end") end(test, test.state !== "failed");
    });
  }
}

/** Each file of tests has a sandbox, which loads its own copies of modules. @param {any} environment @param {any} runtime */
function patchJest(environment, runtime) {
  sandbox = environment.global;
  jestMocker = environment.moduleMocker;
  before(environment, "handleTestEvent", (_, { name, test }) => {
    if (name === "test_start") begin(test, fullName(test, "parent"));
    if (["test_done", "test_skip", "test_todo"].includes(name)) end(test, test.errors.length === 0);
  });
  const requireModule = runtime.requireModule;
  runtime.requireModule = function (/** @type {string[]} */ ...args) {
    if (sandbox.jasmine?.getEnv) followJasmine(sandbox.jasmine.getEnv());
    const exported = requireModule.apply(this, args);
    sqlite.patchModule(args[1] ?? args[0] ?? "", exported);
    return exported;
  };
}

const followed = new WeakSet();

/** Before version 27, jest ran its cases with Jasmine. @param {any} jasmine */
function followJasmine(jasmine) {
  if (followed.has(jasmine)) return;
  followed.add(jasmine);
  jasmine.addReporter?.({
    specStarted: (/** @type {any} */ test) => begin(test.id, test.fullName),
    specDone: (/** @type {any} */ test) => end(test.id, test.status !== "failed"),
  });
}

/** Node does not export the class of its tests, but announces each test as an asynchronous resource. */
function patchNodeRunner() {
  /** @type {(test: any) => boolean} */
  const hasPassed = (test) => test.passed && test.subtests.every(hasPassed);
  const hook = createHook({
    init(_id, type, _trigger, root) {
      if (type !== "Test") return;
      hook.disable();
      before(Object.getPrototypeOf(root), "run", (test) => {
        if (test.parent && test.constructor === root.constructor) begin(test, fullName(test, "parent"));
      });
      before(Object.getPrototypeOf(root), "postRun", (test) => end(test, hasPassed(test)));
    },
  }).enable();
}

/** The modules of vitest cannot be patched, so its case is looked up when a request comes. */
function findVitestCase() {
  const test = sandbox.__vitest_worker__?.current;
  if (current || test?.type !== "test" || test.result?.state !== "run") return;
  begin(test, fullName(test, "suite"));
  (test.onFinished ??= []).push(() => end(test, test.result.state !== "fail"));
}

let ownMockCalls = 0;

/** How often any mock function was called. Both runners number the calls, so one more call tells. */
function mockCalls() {
  const probe = (jestMocker ?? sandbox.__vitest_index__?.vi)?.fn();
  if (!probe?.mock.invocationCallOrder) return 0;
  probe();
  return probe.mock.invocationCallOrder[0] - ++ownMockCalls;
}

const { now } = Date;

/** Follows fake timers. A mock function may count its calls, and is not asked. */
function clockMs() {
  return Math.max(Math.floor(sandbox.Date.now.mock ? now() : sandbox.Date.now()), 0);
}

module.exports = { patchModule, patchNodeRunner, findVitestCase, mockCalls, clockMs };
