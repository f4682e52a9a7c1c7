// Records the requests that a server in this process gets from this host. supertest starts such a server for each request.
"use strict";

const http = require("http");
const { emit, pause, note, before } = require("./events.cjs");
const runners = require("./runners.cjs");
const sqlite = require("./sqlite.cjs");

/** A recording takes no longer body. */
const BODY_BYTES_MAX = 8 << 20;

/** @type {Set<Exchange>} */
const unanswered = new Set();
let lastId = 0;

function patch() {
  const servers = /** @type {any} */ (http.Server.prototype);
  const dispatch = servers.emit;
  servers.emit = function (/** @type {any[]} */ ...args) {
    const [event, request, response] = args;
    const serve = () => dispatch.apply(this, args);
    if (event !== "request" || !/^(::1$|(::ffff:)?127\.)/.test(request.socket?.remoteAddress)) return serve();
    const [application] = this.listeners("request");
    // Another server that is asked meanwhile stands in for a provider of the application.
    const caller = [...unanswered].find((it) => it.application !== application);
    if (caller) {
      caller.mocks.add("a server that the test runs");
      return serve();
    }
    new Exchange(application, request, response).record(serve);
    return true;
  };
}

class Exchange {
  id = ++lastId;
  /** @type {Buffer[]} */ requestBody = [];
  /** @type {Buffer[]} */ body = [];
  /** @type {string[]} */ databases = [];
  /** @type {Set<string>} */ mocks = new Set();
  mockCalls = 0;

  /** @param {unknown} application @param {any} request @param {any} response */
  constructor(application, request, response) {
    this.application = application;
    this.request = request;
    this.response = response;
  }

  /** @param {() => void} serve */
  record(serve) {
    const { request, response } = this;
    const start = () => this.begin().catch(leaveOut).then(serve);
    // The application might respond without reading the body, so it starts once a body of known length is there.
    const awaitsBody = "content-length" in request.headers;
    const push = request.push;
    request.push = (/** @type {Buffer | null} */ chunk) => {
      if (chunk) this.requestBody.push(chunk);
      else if (awaitsBody) start();
      return push.call(request, chunk) || awaitsBody;
    };
    before(response, "write", (_, chunk, encoding) => this.copy(chunk, encoding));
    before(response, "end", (_, chunk, encoding) => {
      this.copy(chunk, encoding);
      if (unanswered.delete(this)) holdOutput(request.socket, this.end().catch(leaveOut));
    });
    response.once("close", () => unanswered.delete(this));
    unanswered.add(this);
    if (!awaitsBody) start();
  }

  /** @param {any} chunk @param {any} encoding */
  copy(chunk, encoding) {
    if (chunk && typeof chunk !== "function") this.body.push(Buffer.from(chunk, encoding));
  }

  async begin() {
    const { method, url: target, headers } = this.request;
    runners.findVitestCase();
    this.databases = await sqlite.reportRows();
    this.mockCalls = runners.mockCalls();
    emit("request", {
      id: this.id,
      time_ms: runners.clockMs(),
      method,
      target,
      headers: Object.entries(headers).map(([name, value]) => [name, String(value)]),
      databases: this.databases,
    });
    pause();
  }

  async end() {
    const { baseUrl, route } = this.request;
    if (runners.mockCalls() !== this.mockCalls) this.mocks.add("a mock function");
    await sqlite.reportRows();
    // Only this text also has the headers that were passed to `writeHead`.
    const headers = String(this.response._header).matchAll(/\r\n([^:\r]+): ([^\r]*)/g);
    emit("response", {
      id: this.id,
      request_body: encoded(this.requestBody),
      status: this.response.statusCode,
      headers: [...headers].map(([, name, value]) => [name, value]),
      body: encoded(this.body),
      // Express keeps no pattern for the prefix of a router, and one with a number or token may vary.
      route: typeof route?.path === "string" && !/\/\d|\d.*\d/.test(baseUrl) ? (baseUrl ?? "") + route.path : null,
      mocks: [...this.mocks],
    });
    pause();
  }
}

/** Keeps the response from the test until the rows are read. @param {any} socket @param {Promise<void>} reading */
function holdOutput(socket, reading) {
  for (const name of ["_write", "_writev"]) {
    const write = socket[name];
    socket[name] = (/** @type {unknown[]} */ ...args) => void reading.then(() => write.apply(socket, args));
    reading.then(() => delete socket[name]);
  }
}

/** @param {Buffer[]} chunks */
function encoded(chunks) {
  const body = Buffer.concat(chunks);
  if (body.length > BODY_BYTES_MAX) throw new Error(`a body has more than ${BODY_BYTES_MAX >> 20} MiB`);
  return body.toString("base64");
}

/** @param {unknown} error */
function leaveOut(error) {
  note(`a request was not recorded: ${error}`);
}

module.exports = { patch };
