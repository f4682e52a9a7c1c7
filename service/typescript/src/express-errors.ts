/** The responses of the adapter for Express to errors. */

import type { ServerResponse } from "node:http";

import type { Application, ErrorRequestHandler, NextFunction, Request, Response } from "express";

import { KeyRefused } from "./dropped-types.js";
import { BusError, Declined, Refused } from "./errors.js";
import { NotFinite, stringify } from "./exact.js";
import { segmentsOf } from "./express-routes.js";
import { InvalidKey, KEY_RULE } from "./invalid-keys.js";
import { isPassing } from "./kept-responses.js";
import { DATA_DEPTH_MAX } from "./limits.js";
import { isStorable } from "./recorded-content.js";
import { Expired } from "./repeats.js";
import { sentBodyOf } from "./sent-bodies.js";

// A route may wrap its input in further levels, or enlarge it by an encoding. So input near a limit counts as the cause, too.
const HARMLESS_DEPTH_MAX = DATA_DEPTH_MAX - 10;
const HARMLESS_BYTES_MAX = 512 << 10;

const passedOn = new WeakSet<object>();
const appsWithLastHandler = new WeakSet<object>();
let hasWarnedOfHandler = false;

/** Responds in JSON to refusals, also those of `express.json`, and with 503 if the bus has not answered. It passes other errors on. */
export const handleErrors: ErrorRequestHandler = (thrown: unknown, request, response, next) => {
  if (response.headersSent) return next(thrown);
  const hasHeaders = thrown instanceof Error && "headers" in thrown;
  const error = refusalOfInput(thrown, request) ?? (hasHeaders ? undefined : asDeclined(thrown)) ?? thrown;
  if (error instanceof Expired) return respond(response, error.status, { error: error.message, ...(error.data as object) });
  if (error instanceof Declined) return respond(response, error.status, { error: error.message, data: error.data ?? undefined });
  if (!isOutage(error)) return next(error);
  // Other errors may name the keys of other customers.
  console.warn(`a request gets 503: ${error.message}`);
  respond(response, 503, { error: error instanceof KeyRefused ? error.message : "the outcome is unknown; repeat the request with its Idempotency-Key" });
};

/** Gives a decision's error to the app's error handlers. A refusal that none of them takes gets the response of `handleErrors`. */
export function passOn(thrown: unknown, request: Request, response: Response, next: NextFunction): void {
  // The app's handlers might show its message, and would not tell the client to repeat the request.
  if (isOutage(thrown)) return void handleErrors(thrown, request, response, next);
  const error = refusalOfInput(thrown, request) ?? thrown;
  if (error instanceof Declined) {
    passedOn.add(error);
    addLastHandler(request.app);
    response.once("finish", () => warnIfFailure(error, response));
  }
  // Express takes a value such as `undefined` for no error.
  next(error || new Error(`a decision has thrown ${String(error)}`));
}

/** A refusal in the form of the package `http-errors`. */
export function asDeclined(error: unknown): Declined | undefined {
  if (error instanceof Declined || !(error instanceof Error && "expose" in error && error.expose && "status" in error)) return undefined;
  const status = Number(error.status);
  return status >= 400 && !isPassing(status) ? new Declined(error.message, { status }) : undefined;
}

export function respond(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { "content-type": "application/json" }).end(stringify(body));
}

function isOutage(error: unknown): error is BusError {
  return error instanceof BusError && !(error instanceof Refused);
}

/** A route is not told its app before a request comes, and only then does the app have all its own handlers. */
function addLastHandler(app: Application & { parent?: Application }): void {
  if (app.parent) return addLastHandler(app.parent);
  if (appsWithLastHandler.has(app)) return;
  const handleRest: ErrorRequestHandler = (error: object, request, response, next) => (passedOn.has(error) ? handleErrors(error, request, response, next) : next(error));
  appsWithLastHandler.add(app.use(handleRest));
}

function warnIfFailure(refusal: Declined, { statusCode }: Response): void {
  if (statusCode < 500 || hasWarnedOfHandler) return;
  hasWarnedOfHandler = true;
  console.warn(`an error handler responds with ${statusCode} to a refusal with ${refusal.status}, so clients repeat it in vain; put \`handleErrors\` before that handler`);
}

/** The refusal for an error that the client's input has caused, since no repeat can help. It is not kept. */
function refusalOfInput(error: unknown, request: Request): Declined | undefined {
  if (error instanceof InvalidKey) return error.isFaultOf(inputsOf(request)) ? new Declined(`invalid id; ${KEY_RULE}`, { status: 400 }) : undefined;
  const reason = error instanceof Refused ? error.reason : undefined;
  if ((reason === "data_too_large" || reason === "too_large") && sizeOfBody(request) > HARMLESS_BYTES_MAX) {
    return new Declined("the request is too large to be stored, so it has no effect; send a smaller one", { status: 413 });
  }
  const isOverflow = error instanceof RangeError && error.message.includes("call stack");
  if ((reason === "data_too_deep" || error instanceof NotFinite || isOverflow) && !isStorable(asJson(request.body), HARMLESS_DEPTH_MAX)) {
    return new Declined("the request has half a character, too large a number, or too many levels, so it cannot be stored; correct it", { status: 400 });
  }
  return undefined;
}

/** An error handler gets no parameters of the route, so the segments of the path stand for them. */
function inputsOf(request: Request): unknown {
  return [segmentsOf(request.baseUrl + request.path).filter(Boolean), request.params, request.query, request.body];
}

function sizeOfBody(request: Request): number {
  const sent = sentBodyOf(request)?.size ?? Number(request.get("content-length") ?? 0);
  if (!request.get("content-encoding") || request.body === undefined) return sent;
  return Buffer.isBuffer(request.body) ? request.body.length : Buffer.byteLength(stringify(request.body));
}

/** A route may parse its body itself, as it must to check a signature. */
function asJson(body: unknown): unknown {
  try {
    return typeof body === "string" || Buffer.isBuffer(body) ? JSON.parse(body.toString()) : body;
  } catch {
    return null;
  }
}
