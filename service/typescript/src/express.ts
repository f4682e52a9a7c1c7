/** The adapter for Express: a route is a decision and a status. It imports only types from Express. */

import { once } from "node:events";
import { type ServerResponse, createServer } from "node:http";
import type { ListenOptions } from "node:net";
import { types as is } from "node:util";

import type { Express, Request, RequestHandler, Response } from "express";

import { activeTrace } from "./active-trace.js";
import { CLIENT } from "./bus.js";
import { Declined } from "./errors.js";
import { LIST_HEADERS } from "./express-drafts.js";
import { handleErrors, passOn, respond } from "./express-errors.js";
import { readUnparsedBody } from "./express-requests.js";
import { routeOf, sentParametersOf } from "./express-routes.js";
import { type Exchange, Run, UnkeptResponse } from "./express-runs.js";
import { callerOf, userOf } from "./express-users.js";
import { type Health, responseOf } from "./health.js";
import { type Header, KeptRefusal, type KeptResponse } from "./kept-responses.js";
import { type Request as RequestToRecord, checkedStatus, idOf } from "./recorded.js";
import { sentBodyOf } from "./sent-bodies.js";
import type { Service } from "./service.js";
import { noteDefinition, noteWrapper } from "./step-report.js";
import type { SchedulingStep } from "./step.js";
import { Latch, timerMs } from "./waiting.js";

export { handleErrors };

const IDEMPOTENCY_KEY = /^[ -~]{1,256}$/;
const REPLAYED = "Idempotent-Replayed";
// After the service has stopped, a client that stalls holds up the end for so long.
const CLOSE_WITHIN_MS = 5_000;

/** What is recorded with a request, beside its content. */
export interface RequestFacts {
  /** As `Date.now()`. Rules get it as `request.time`. */
  readonly time: number;
  /** What a middleware has put into `response.locals.caller`. */
  readonly caller?: string;
}

/** What a decision gets beside its step and its request. */
export interface DecisionContext extends RequestFacts {
  /** This run's own response. Its status, headers and body are kept, and sent after the commit. It cannot stream. */
  readonly response: Response;
}

export interface ServeOptions extends ListenOptions {
  /** For so long after SIGTERM it still serves all requests, while `/readyz` fails. Give a load balancer that time to notice. */
  lameDuckMs?: number;
}

/**
 * A route's handler that responds with `status` and with what `decide` returns. A repeat with the same `Idempotency-Key` gets
 * the first response. Refusals are kept too, so let a middleware check the form of a request.
 */
export function decision<State, Events, Parameters = Record<string, string>, Body = Request["body"]>(
  service: Service<State, Events>,
  status: number,
  decide: (step: SchedulingStep<State, Events>, request: Request<Parameters, unknown, Body>, context: DecisionContext) => unknown,
): RequestHandler<Parameters, unknown, Body> {
  checkedStatus(status);
  if (is.isGeneratorFunction(decide)) throw new TypeError("a decision is a generator, but its response is kept whole; take `*` out, and return the body");
  noteDefinition(decide);
  const handler: RequestHandler = async (request, response, next) => {
    try {
      const facts = { time: Date.now(), caller: callerOf(response.locals.caller) };
      const [key, trace] = [keyOf(request), activeTrace() ?? { traceparent: request.headers.traceparent, tracestate: request.headers.tracestate }];
      const exchange = { request, response, status, unparsed: await readUnparsedBody(request) };
      const runOnce = (step: SchedulingStep<State, Events>) => {
        const run = new Run(exchange);
        return run.take((own) => decide(step, own as Request<Parameters, unknown, Body>, new RunContext(run, facts)));
      };
      noteWrapper(runOnce, decide);
      const asked = toRecord(exchange, key, facts);
      const decided = await service.decide(runOnce, { id: idOf(asked), request: asked, ...trace });
      const kept = decided.response as KeptResponse;
      kept.followUp?.();
      response.set("Dacapo-Position", String(decided.position));
      send(response, kept, decided.isRepeat);
    } catch (error) {
      if (response.headersSent) return next(error);
      if (error instanceof UnkeptResponse) return send(response, error.response, false);
      if (error instanceof KeptRefusal) setHeaders(response, error.keptHeaders, error.isRepeat);
      passOn(error, request, response, next);
    }
  };
  return handler as RequestHandler<Parameters, unknown, Body>;
}

/** The handler for `/readyz`, if you do not use `serve`. Add it before a login, since a load balancer has no credentials. */
export function readiness(service: { health(): Health }): (request: unknown, response: ServerResponse) => void {
  return (_, response) => respond(response, ...responseOf(service.health()));
}

/**
 * Runs the app with `/readyz` and `handleErrors`, and the service, until SIGTERM or SIGINT. Rejects with `Refused` as `Service.run` does.
 * It goes on listening until the service has ended, so that no connection is refused meanwhile.
 */
export async function serve<State, Events>(app: Express, service: Service<State, Events>, { lameDuckMs = 0, ...listen }: ServeOptions): Promise<void> {
  if (!(lameDuckMs >= 0)) throw new RangeError(`the lame-duck period is ${lameDuckMs} ms; give it 0 or more`);
  const ended = new Latch();
  let lameDuck: NodeJS.Timeout | undefined;
  const ready = readiness({ health: () => (lameDuck ? { isHealthy: false, reason: "the server is stopping" } : service.health()) });
  app.use(handleErrors);
  const server = createServer((request, response) => {
    // The client's next connection then leads to another instance.
    if (lameDuck) response.setHeader("Connection", "close");
    (/^\/readyz(\?|$)/.test(request.url ?? "") ? ready : app)(request, response);
  });
  await once(server.listen(listen), "listening");
  const end = () => ended.open();
  const endLater = () => (lameDuck ??= setTimeout(end, timerMs(lameDuckMs)));
  const atSigterm = lameDuckMs > 0 ? endLater : end;
  process.once("SIGTERM", atSigterm).once("SIGINT", end);
  try {
    await Promise.race([ended.opened, service.start().then(() => service[CLIENT].failure())]);
  } finally {
    process.off("SIGTERM", atSigterm).off("SIGINT", end);
    clearTimeout(lameDuck);
    await service.stop();
    const timer = setTimeout(() => server.closeAllConnections(), CLOSE_WITHIN_MS);
    await once(server.close(), "close");
    clearTimeout(timer);
  }
}

/** Only its facts are enumerable, so a decision can put it into an event. */
class RunContext implements DecisionContext {
  readonly time: number;
  readonly caller?: string;
  readonly #run: Run;

  constructor(run: Run, { time, caller }: RequestFacts) {
    [this.time, this.caller, this.#run] = [time, caller, run];
  }

  get response(): Response {
    return this.#run.response;
  }
}

function keyOf(request: Request): string | undefined {
  const key = request.get("Idempotency-Key");
  if (key === undefined || IDEMPOTENCY_KEY.test(key)) return key;
  throw new Declined("this is no Idempotency-Key; send 1 to 256 characters of ASCII", { status: 400 });
}

function toRecord({ request, status, unparsed }: Exchange, key: string | undefined, facts: RequestFacts): RequestToRecord {
  const { route, parameters } = routeOf(request);
  const asked = { method: request.method, route, parameters, body: request.body as unknown, status, key, ...facts };
  if (key === undefined) return { ...asked, adapter: {} };
  const sentBody = sentBodyOf(request);
  const sent = { parameters: sentParametersOf(request, route), body: sentBody ? sentBody.content(!unparsed) : (asked.body ?? unparsed) };
  return { ...asked, adapter: { sent, user: facts.caller === undefined ? userOf(request) : undefined } };
}

function send(response: Response, { status, body, encoding, headers }: KeptResponse, isRepeat: boolean): void {
  const bytes = encoding && Buffer.from(JSON.parse(body) as string, encoding === "text" ? "utf8" : "base64");
  if (bytes?.length !== 0) response.type({ json: "json", text: "text", base64: "bin" }[encoding ?? "json"]);
  setHeaders(response.status(status), headers, isRepeat);
  if (bytes?.length === 0) response.end();
  else response.send(bytes ?? body);
}

function setHeaders(response: Response, headers: Header[] = [], isRepeat: boolean): void {
  for (const [name] of headers) if (!LIST_HEADERS.includes(name)) response.removeHeader(name);
  for (const [name, value] of headers) {
    if (name === "vary") response.vary(value);
    else response.appendHeader(name, value);
  }
  if (isRepeat) response.setHeader(REPLAYED, "true");
}
