// Records Hono's `app.request`, `testClient` and `app.fetch`.
//
// An ES module cannot be patched without a loader, which would cost each process a thread, and miss what jest loads. But Hono's
// constructor passes the new application to `Object.assign`, and is recognised there.
"use strict";

const { Readable } = require("stream");
const { setTimeout, clearTimeout } = require("timers");
const { isProxy } = require("util").types;
const { before } = require("./events.cjs");
const { BODY_BYTES_MAX, Exchange, isServing, leaveOut } = require("./exchange.cjs");

const FIELDS = ["_basePath", "routes", "fetch", "request"];
/** A body that takes longer is a stream, for whose end the test must not wait. */
const BODY_WAIT_MS = 100;
/** A stream may be endless and always ready, so that no timer fires. */
const CHUNKS_MAX = 10_000;

const { hasOwnProperty } = Object.prototype;
const patched = new WeakSet();

/** @param {any} realm The global object of the process, or of a sandbox. */
function patch(realm) {
  before(realm.Object, "assign", (_, target) => {
    const isHono = target && !isProxy(target) && FIELDS.every((field) => hasOwnProperty.call(target, field));
    if (isHono && !patched.has(target)) patchApplication(target);
  });
}

/** @param {any} app */
function patchApplication(app) {
  patched.add(app);
  const fetch = app.fetch;
  app.fetch = (/** @type {Request} */ request, /** @type {any[]} */ ...rest) => {
    const serve = () => fetch(request, ...rest);
    const cameBySocket = rest[0]?.incoming instanceof Readable;
    return cameBySocket || isServing() ? serve() : record(app, request, serve);
  };
}

/** @param {any} app @param {Request} request @param {() => Response | Promise<Response>} serve */
async function record(app, request, serve) {
  const exchange = new Exchange(app);
  try {
    const sent = await begin(exchange, request).catch(leaveOut);
    const response = await exchange.serve(serve);
    if (sent) await end(exchange, app, sent, response).catch(leaveOut);
    return response;
  } finally {
    exchange.close();
  }
}

/** Returns a copy of the request, whose body is still unread. @param {InstanceType<typeof Exchange>} exchange @param {Request} request */
async function begin(exchange, request) {
  const { protocol, pathname, search } = new URL(request.url);
  const headers = [...request.headers];
  // Dacapo reaches the service without TLS, as a proxy does.
  if (protocol === "https:" && !request.headers.has("x-forwarded-proto")) headers.push(["x-forwarded-proto", "https"]);
  await exchange.begin(request.method, pathname + search, headers);
  return request.clone();
}

/** @param {InstanceType<typeof Exchange>} exchange @param {any} app @param {Request} request @param {Response} response */
async function end(exchange, app, request, response) {
  const [sent, received] = await Promise.all([read(request.body), read(response.clone().body)]);
  if (!sent) throw new Error(`its body is a stream that has not ended, or has more than ${BODY_BYTES_MAX >> 20} MiB`);
  exchange.requestBody = sent;
  exchange.body = received ?? [];
  await exchange.end(response.status, [...response.headers], routeOf(app, request));
}

/** Returns the chunks of a body, or nothing if it does not end within the limits. @param {Response["body"]} body */
async function read(body) {
  if (!body) return [];
  const reader = body.getReader();
  let timer;
  /** @type {Promise<void>} */
  const timeout = new Promise((resolve) => (timer = setTimeout(resolve, BODY_WAIT_MS)));
  const chunks = [];
  try {
    for (let bytes = 0; bytes <= BODY_BYTES_MAX && chunks.length < CHUNKS_MAX; ) {
      const next = await Promise.race([reader.read(), timeout]);
      if (!next) break;
      if (next.done) return chunks;
      chunks.push(Buffer.from(next.value));
      bytes += next.value.length;
    }
    return undefined;
  } finally {
    clearTimeout(timer);
    // Otherwise the stream would go on when the test cancels its own copy.
    reader.cancel().catch(() => {});
  }
}

/** The first pattern that matches the whole path. Those with a wildcard are mostly of middleware. @param {any} app @param {Request} request */
function routeOf(app, request) {
  /** @type {[[unknown, { path: string } | undefined]][]} */
  const matches = app.router.match(request.method, app.getPath(request))?.[0] ?? [];
  return matches.map(([handler]) => handler[1]?.path).find((path) => path && !path.includes("*"));
}

module.exports = { patch };
