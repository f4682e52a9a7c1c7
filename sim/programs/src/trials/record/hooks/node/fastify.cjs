// Records Fastify's `inject`. Fastify announces each application on a channel, however it was imported.
"use strict";

const { before } = require("./events.cjs");
const { Exchange, isServing, headersOf, leaveOut } = require("./exchange.cjs");

/** Older versions of Node forget a channel that nothing refers to. */
const applications = require("diagnostics_channel").channel("fastify.initialization");

function patch() {
  applications.subscribe((/** @type {any} */ { fastify }) => fastify.addHook("onRequest", onRequest));
}

/** It runs before all hooks of the application. @this {any} @param {any} request @param {any} reply @param {() => void} next */
function onRequest(request, reply, next) {
  const { method, url, originalUrl, headers, _lightMyRequest: injected } = request.raw;
  if (!injected || isServing()) return next();
  const exchange = new Exchange(this.server.listeners("request")[0]);
  if (injected.payload?.resume) {
    before(request.raw, "push", (_, chunk) => chunk && exchange.requestBody.push(Buffer.from(chunk)));
  } else if (injected.payload) {
    exchange.requestBody.push(Buffer.from(injected.payload));
  }
  recordResponse(exchange, reply.raw, request.routeOptions ? request.routeOptions.url : request.routerPath);
  const begun = exchange.begin(method, originalUrl ?? url, Object.entries(headers)).catch(leaveOut);
  begun.then(() => exchange.serve(next));
}

/**
 * The event `finish` gives the response to the test, so it and all later events wait until the rows are read.
 * @param {InstanceType<typeof Exchange>} exchange @param {any} response @param {string | undefined} route
 */
function recordResponse(exchange, response, route) {
  const emit = response.emit.bind(response);
  /** @type {Promise<void> | undefined} */
  let reading;
  response.emit = (/** @type {string} */ event, /** @type {unknown[]} */ ...args) => {
    if (event === "finish" && exchange.close()) {
      exchange.body = response._lightMyRequest.payloadChunks ?? [];
      reading = exchange.end(response.statusCode, headersOf(response), route).catch(leaveOut);
    }
    if (!reading) return emit(event, ...args);
    reading.then(() => emit(event, ...args));
    return true;
  };
  response.once("close", () => exchange.close());
}

module.exports = { patch };
