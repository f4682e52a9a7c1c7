// Writes the lines of events. Functions are bound at the start, since a test may mock them later.
"use strict";

const { openSync, writeSync, closeSync, constants } = require("fs");
const { threadId } = require("worker_threads");

const PATH = process.env.DACAPO_TEST_EVENTS ?? "";
const WORKER = `${process.pid}.${threadId}`;

/** @type {Set<string>} */
const notes = new Set();

/** @param {string} event @param {object} fields */
function emit(event, fields) {
  const file = openSync(PATH, constants.O_WRONLY | constants.O_APPEND);
  writeSync(file, JSON.stringify({ dacapo_test: event, worker: WORKER, ...fields }) + "\n");
  closeSync(file);
}

/** Lets Dacapo read the databases before the test goes on. Fake timers do not affect it. */
function pause() {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
}

/** @param {string} text */
function note(text) {
  if (!notes.has(text)) emit("note", { text });
  notes.add(text);
}

/**
 * Calls `observe` before each call of a method. Its errors become notes.
 * @param {any} owner @param {string} name @param {(self: any, ...args: any[]) => void} observe
 */
function before(owner, name, observe) {
  const original = owner[name];
  owner[name] = function (/** @type {unknown[]} */ ...args) {
    try {
      observe(this, ...args);
    } catch (error) {
      note(`the hook of ${name} has failed: ${error}`);
    }
    return original?.apply(this, args);
  };
}

module.exports = { emit, pause, note, before };
