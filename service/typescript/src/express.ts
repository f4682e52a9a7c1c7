/** The adapter for Express: a route is a decision and a status. It imports only types from Express. */

import { once } from "node:events";
import { type ServerResponse, createServer } from "node:http";
import type { ListenOptions } from "node:net";
import { unescape } from "node:querystring";

import type { ErrorRequestHandler, Express, Request, RequestHandler } from "express";

import { Expired } from "./decisions.js";
import { KeyRefused } from "./dropped-types.js";
import { BusError, Declined, Refused } from "./errors.js";
import { stringify } from "./exact.js";
import { type Health, responseOf } from "./health.js";
import { InvalidKey, KEY_RULE } from "./invalid-keys.js";
import { idOf } from "./recorded.js";
import type { Service } from "./service.js";
import { noteDefinition, noteWrapper } from "./step-report.js";
import type { SchedulingStep } from "./step.js";

const IDEMPOTENCY_KEY = /^[ -~]{1,256}$/;
// A client repeats a request that got one of these, so they must not be kept.
const PASSING_STATUSES = [408, 425, 429];
// After the service has stopped, a client that stalls holds up the end for so long.
const CLOSE_WITHIN_MS = 5_000;
// A route whose segments are each fixed, or one parameter.
const PLAIN_ROUTE = /^(\/(:\w+|[^/:*{}\\]*))+$/;

/** What is recorded with a request, beside its content. */
export interface RequestFacts {
  /** As `Date.now()`. Rules get it as `request.time`. */
  readonly time: number;
  /** What a middleware has put into `response.locals.caller`. */
  readonly caller?: string;
}

/**
 * A route's handler that responds with `status` and with what `decide` returns. A repeat with the same `Idempotency-Key` gets
 * the first response. Refusals are kept too, so let a middleware check the form of a request.
 */
export function decision<State, Events, Parameters = Record<string, string>, Body = Request["body"]>(
  service: Service<State, Events>,
  status: number,
  decide: (step: SchedulingStep<State, Events>, request: Request<Parameters, unknown, Body>, facts: RequestFacts) => unknown,
): RequestHandler<Parameters, unknown, Body> {
  noteDefinition(decide);
  return async (request, response, next) => {
    const [{ method, body, headers }, key] = [request, request.get("Idempotency-Key")];
    const facts = { time: Date.now(), caller: callerOf(response.locals.caller) };
    const run = async (step: SchedulingStep<State, Events>) => {
      try {
        return (await decide(step, request, facts)) ?? null;
      } catch (error) {
        throw asDeclined(error) ?? error;
      }
    };
    noteWrapper(run, decide);
    try {
      if (key !== undefined && !IDEMPOTENCY_KEY.test(key)) throw new Declined("this is no Idempotency-Key; send 1 to 256 characters of ASCII", { status: 400 });
      const asked = { method, ...routeOf(request as Request), body, status, key, ...facts };
      const decided = await service.decide(run, { id: idOf(asked), request: asked, traceparent: headers.traceparent, tracestate: headers.tracestate });
      response.set("Dacapo-Position", String(decided.position)).status(status).type("json");
      response.send(stringify(decided.hasResult ? decided.result : { forgotten: true }));
    } catch (error) {
      handleErrors(error, request as Request, response, next);
    }
  };
}

/** Responds in JSON to refusals, also those of `express.json`, and with 503 if the bus has not answered. It passes other errors on. */
export const handleErrors: ErrorRequestHandler = (thrown: unknown, request, response, next) => {
  if (response.headersSent) return next(thrown);
  const hasHeaders = thrown instanceof Error && "headers" in thrown;
  const error = hasHeaders ? thrown : (asDeclined(thrown) ?? thrown);
  if (error instanceof Expired) return respond(response, error.status, { error: error.message, ...(error.data as object) });
  if (error instanceof Declined) return respond(response, error.status, { error: error.message, data: error.data ?? undefined });
  if (error instanceof InvalidKey && error.isFaultOf(contentOf(request))) return respond(response, 400, { error: `invalid id; ${KEY_RULE}` });
  if (!(error instanceof BusError) || error instanceof Refused) return next(error);
  // Other errors may name the keys of other customers.
  console.warn(`a request gets 503: ${error.message}`);
  respond(response, 503, { error: error instanceof KeyRefused ? error.message : "the outcome is unknown; repeat the request with its Idempotency-Key" });
};

/** The handler for `/readyz`, if you do not use `serve`. */
export function readiness(service: { health(): Health }): (request: unknown, response: ServerResponse) => void {
  return (_, response) => respond(response, ...responseOf(service.health()));
}

/**
 * Runs the app with `/readyz` and `handleErrors`, and the service, until SIGTERM or SIGINT. Rejects with `Refused` as `Service.run` does.
 * It goes on listening until the service has ended, so that no connection is refused meanwhile.
 */
export async function serve<State, Events>(app: Express, service: Service<State, Events>, listen: ListenOptions): Promise<void> {
  const ready = readiness(service);
  app.use(handleErrors);
  const server = createServer((request, response) => void (/^\/readyz(\?|$)/.test(request.url ?? "") ? ready : app)(request, response));
  await once(server.listen(listen), "listening");
  try {
    await service.run();
  } finally {
    const timer = setTimeout(() => server.closeAllConnections(), CLOSE_WITHIN_MS);
    await once(server.close(), "close");
    clearTimeout(timer);
  }
}

/** A route stays in the log for ever. So each segment whose pattern Express does not tell, as in a router's prefix, becomes a parameter. */
function routeOf(request: Request): { route: string; parameters: object } {
  const { path } = (request.route ?? {}) as { path?: unknown };
  const isPlain = typeof path === "string" && PLAIN_ROUTE.test(path);
  const unknown = (isPlain ? request.baseUrl : request.baseUrl + request.path).split("/").slice(1).map(decodeURIComponent);
  // A secret is known by its name.
  const nameOf = (value: string) => (isPlain ? undefined : Object.keys(request.params).find((name) => request.params[name] === value));
  const segments = unknown.map((value, n) => [nameOf(value) ?? `segment${n + 1}`, value] as const);
  const own = isPlain && (path !== "/" || segments.length === 0) ? path : "";
  const route = segments.map(([name]) => `/{${name}}`).join("") + own;
  return { route, parameters: { ...request.query, ...Object.fromEntries(segments), ...request.params } };
}

/** What the client has sent. An error handler gets no parameters of the route, so the segments of the path stand for them. */
function contentOf(request: Request): unknown {
  const segments = (request.baseUrl + request.path).split("/").filter(Boolean).map((segment) => unescape(segment));
  return [segments, request.params, request.query, request.body];
}

/** All objects would have the same text, and so share their idempotency keys. */
function callerOf(given: unknown): string | undefined {
  if (given === undefined || given === null) return undefined;
  if (typeof given === "string" || typeof given === "number" || typeof given === "bigint") return String(given);
  throw new TypeError("response.locals.caller is no text or number; give it the caller's id");
}

/** A refusal in the form of the package `http-errors`. */
function asDeclined(error: unknown): Declined | undefined {
  if (!(error instanceof Error && "expose" in error && error.expose && "status" in error)) return undefined;
  const status = Number(error.status);
  return status >= 400 && status < 500 && !PASSING_STATUSES.includes(status) ? new Declined(error.message, { status }) : undefined;
}

function respond(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { "content-type": "application/json" }).end(stringify(body));
}
