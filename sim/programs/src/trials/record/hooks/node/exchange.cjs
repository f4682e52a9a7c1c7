// Reports one request and its response, however the test has sent it.
"use strict";

const { AsyncLocalStorage } = require("async_hooks");
const { emit, pause, note } = require("./events.cjs");
const runners = require("./runners.cjs");
const sqlite = require("./sqlite.cjs");

/** A recording takes no longer body. */
const BODY_BYTES_MAX = 8 << 20;

/** @type {Set<Exchange>} */
const unanswered = new Set();
/** @type {AsyncLocalStorage<Exchange>} */
const served = new AsyncLocalStorage();
let lastId = 0;

class Exchange {
  id = ++lastId;
  /** @type {Uint8Array[]} */ requestBody = [];
  /** @type {Uint8Array[]} */ body = [];
  /** @type {Set<string>} */ mocks = new Set();
  mockCalls = 0;

  /** @param {unknown} application */
  constructor(application) {
    this.application = application;
    unanswered.add(this);
  }

  /** @param {string} method @param {string} target @param {[string, unknown][]} headers */
  async begin(method, target, headers) {
    runners.findVitestCase();
    const databases = await sqlite.reportRows();
    this.mockCalls = runners.mockCalls();
    emit("request", {
      id: this.id,
      time_ms: runners.clockMs(),
      method,
      target,
      headers: headers.filter(([, value]) => value !== undefined).map(([name, value]) => [name, String(value)]),
      databases,
    });
    pause();
  }

  /** @template T @param {() => T} callApplication */
  serve(callApplication) {
    return served.run(this, callApplication);
  }

  /** Takes the request from those under way, and returns whether it was among them. */
  close() {
    return unanswered.delete(this);
  }

  /** @param {number} status @param {string[][]} headers @param {string | undefined} route */
  async end(status, headers, route) {
    if (runners.mockCalls() !== this.mockCalls) this.mocks.add("a mock function");
    await sqlite.reportRows();
    emit("response", {
      id: this.id,
      request_body: encoded(this.requestBody),
      status,
      headers,
      body: encoded(this.body),
      route,
      mocks: [...this.mocks],
    });
    pause();
  }
}

/** Whether the caller serves a request. What it then asks of a router is a part of that request. */
function isServing() {
  const exchange = served.getStore();
  return exchange !== undefined && unanswered.has(exchange);
}

/** @param {any} response An `http.ServerResponse`. */
function headersOf(response) {
  // Only this text also has the headers that were passed to `writeHead`.
  const lines = String(response._header).matchAll(/\r\n([^:\r]+): ([^\r]*)/g);
  return [...lines].map(([, name, value]) => [name, value]);
}

/** @param {Uint8Array[]} chunks */
function encoded(chunks) {
  const body = Buffer.concat(chunks);
  if (body.length > BODY_BYTES_MAX) throw new Error(`a body has more than ${BODY_BYTES_MAX >> 20} MiB`);
  return body.toString("base64");
}

/** @param {unknown} error */
function leaveOut(error) {
  note(`a request was not recorded: ${error}`);
}

module.exports = { BODY_BYTES_MAX, Exchange, unanswered, isServing, headersOf, leaveOut };
