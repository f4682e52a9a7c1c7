// Records the requests that a server in this process gets from this host. supertest starts such a server for each request.
"use strict";

const http = require("http");
const { before } = require("./events.cjs");
const { Exchange, unanswered, headersOf, leaveOut } = require("./exchange.cjs");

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
    record(new Exchange(application), request, response, serve);
    return true;
  };
}

/** @param {InstanceType<typeof Exchange>} exchange @param {any} request @param {any} response @param {() => void} serve */
function record(exchange, request, response, serve) {
  const start = async () => {
    await exchange.begin(request.method, request.url, Object.entries(request.headers)).catch(leaveOut);
    exchange.serve(serve);
  };
  const end = async () => {
    const route = routeOf(request);
    // The headers are complete once `response.end` has returned.
    await undefined;
    await exchange.end(response.statusCode, headersOf(response), route);
  };
  /** @param {any} chunk @param {any} encoding */
  const copy = (chunk, encoding) => {
    if (chunk && typeof chunk !== "function") exchange.body.push(Buffer.from(chunk, encoding));
  };
  // The application might respond without reading the body, so it starts once a body of known length is there.
  const awaitsBody = "content-length" in request.headers;
  const push = request.push;
  request.push = (/** @type {Buffer | null} */ chunk) => {
    if (chunk) exchange.requestBody.push(chunk);
    else if (awaitsBody) start();
    return push.call(request, chunk) || awaitsBody;
  };
  before(response, "write", (_, chunk, encoding) => copy(chunk, encoding));
  before(response, "end", (_, chunk, encoding) => {
    copy(chunk, encoding);
    if (exchange.close()) holdOutput(request.socket, end().catch(leaveOut));
  });
  response.once("close", () => exchange.close());
  if (!awaitsBody) start();
}

/** Express keeps no pattern for the prefix of a router, and one with a number or token may vary. @param {any} request */
function routeOf({ baseUrl, route }) {
  return typeof route?.path === "string" && !/\/\d|\d.*\d/.test(baseUrl) ? (baseUrl ?? "") + route.path : undefined;
}

/** Keeps the response from the test until the rows are read. @param {any} socket @param {Promise<void>} reading */
function holdOutput(socket, reading) {
  for (const name of ["_write", "_writev"]) {
    const write = socket[name];
    socket[name] = (/** @type {unknown[]} */ ...args) => void reading.then(() => write.apply(socket, args));
    reading.then(() => delete socket[name]);
  }
}

module.exports = { patch };
