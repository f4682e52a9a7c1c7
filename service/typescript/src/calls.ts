/** The data of the two events of a call: what is asked of an outside, and what comes of it. */

import { listed } from "./events.js";
import { stringify } from "./exact.js";

/** Of an answer's body, and of what a call is about. Both fit into one event, however much has to be escaped. */
export const BODY_BYTES_MAX = 128 << 10;
export const DEFAULT_DEADLINE_MS = 600_000;
// By this attribute the bus says that the deadline was the default before it added waits to it.
export const DEFAULT_DEADLINE = "dacapodefaultdeadline";
export const WAIT_MS_MAX = 30 * 24 * 3_600_000;
const TRACEPARENT = /^(?!ff|00.{54})[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(-.*)?$/;
// What W3C Trace Context asks to be passed on. An outside may refuse a call with a much longer header.
const SENDABLE_TRACE = /^[ -~]{1,512}$/;
const RESERVED_HEADERS = ["host", "content-length", "transfer-encoding", "connection", "idempotency-key"];
export const TOKEN = /^[-!#$%&'*+.^_`|~0-9A-Za-z]+$/;
const CONTROL = /[^\t -~\u0080-\uffff]/;

type Field = string | number | bigint | boolean;
/** A list of plain values repeats its name. Anything deeper nests in brackets, as `items[0][price]`. */
interface Fields {
  readonly [name: string]: Field | Fields | readonly (Field | Fields)[] | undefined;
}
type Pair = [name: string, value: unknown];

/** An HTTP request that is to be made. All of it is in the log, so give secrets to `Service.outside`. */
export interface Call<Answer extends string = string> {
  /** What follows the address of the outside; `/` is the address itself. */
  path: string;
  /** The type of the event that brings the `Outcome`. */
  answer: Answer;
  /** The default is POST. */
  method?: string;
  /** They are encoded and added to the path, as `query` is: for what users have typed. */
  segments?: readonly string[];
  query?: Fields;
  /** The body is one of `json`, `form` and `body`. */
  json?: unknown;
  form?: Fields;
  body?: string;
  headers?: Readonly<Record<string, string>>;
  /** By default each call has its own. Give the same to calls that ask for the same effect. */
  idempotencyKey?: string;
  /** For how long after the commit it is repeated. It gets one attempt however late that is. The default is 10 minutes. */
  deadlineMs?: number;
  /** No attempt begins later than this after the commit, not even the first. By default a call does not expire. */
  expiryMs?: number;
  /** How long one attempt waits. The default is 10 s. */
  timeoutMs?: number;
  /** Statuses that are not final, besides 408, 425, 429 and those from 500 on. */
  retryOn?: readonly number[];
  /** Data that is not sent, and comes back with the outcome. */
  about?: unknown;
}

/** What came of a call: the data of its answer. */
export interface Outcome<About = unknown> {
  /** Without it the call has run out of time or was given up, and may have taken effect all the same. It is a `number` under all `numbers`. */
  readonly status?: number;
  readonly body: string;
  /** The body is no text, and stands in Base64. */
  readonly base64?: boolean;
  /** Why there is no status, or why the body is empty. */
  readonly error?: string;
  readonly about?: About;
  /** An attempt may have taken effect, although the status is no 2xx. Decide by `effectOf`. */
  readonly in_doubt?: boolean;
  /** Those of the response that its outside names in `responseHeaders`, in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
}

/**
 * `done` after a 2xx, `refused` if it is certain that nothing has happened, and else `unknown`.
 * `done` need not mean paid or sent: a provider may decline in the body.
 */
export function effectOf({ status, in_doubt }: Outcome): "done" | "refused" | "unknown" {
  if (status && status >= 200 && status < 300) return "done";
  return !status || in_doubt ? "unknown" : "refused";
}

export interface Request {
  method: string;
  path: string;
  headers?: Record<string, string>;
  idempotency_key?: string;
  body?: string;
}

export interface Requested {
  call: {
    to: string;
    request: Request;
    deadline_ms: number;
    /** Tells a stated deadline from the default, which begins anew while an outside processes nothing. */
    deadline_stated?: true;
    timeout_ms: number;
    expiry_ms?: number;
    retry_on?: readonly number[];
    about: unknown;
  };
  answer: string;
}

/** Adds the trace of a call's event, unless the call names its own. `baggage` may hold anything, so no other system gets it. */
export function withTrace(headers: Request["headers"], { traceparent, tracestate }: Readonly<Record<string, string>> = {}): Request["headers"] {
  return headers?.traceparent === undefined ? { ...traceOf(traceparent, tracestate), ...headers } : headers;
}

/** What is valid of a trace, by the names of its headers. */
export function traceOf(traceparent: unknown, tracestate: unknown): Record<string, string> | undefined {
  const isSendable = (text: unknown): text is string => typeof text === "string" && SENDABLE_TRACE.test(text);
  if (!isSendable(traceparent) || !TRACEPARENT.test(traceparent)) return undefined;
  return isSendable(tracestate) ? { traceparent, tracestate } : { traceparent };
}

export function requested(to: string, given: Call): Requested {
  const { answer, method = "POST", deadlineMs = DEFAULT_DEADLINE_MS, timeoutMs = 10_000, expiryMs, retryOn, about = null } = given;
  const [type, body] = contentOf(given);
  const headers = Object.entries({ ...(type && { "content-type": type }), ...given.headers });
  const request = {
    method: method.toUpperCase(),
    path: targetOf(given),
    headers: headers.length > 0 ? inLowerCase(headers) : undefined,
    idempotency_key: given.idempotencyKey || undefined,
    body: body || undefined,
  };
  const looksLikeDefault = given.deadlineMs !== undefined && Math.round(deadlineMs) === DEFAULT_DEADLINE_MS;
  const deadline = { deadline_ms: Math.round(deadlineMs), ...(looksLikeDefault && { deadline_stated: true as const }) };
  const times = { ...deadline, timeout_ms: Math.round(timeoutMs), expiry_ms: expiryMs && Math.round(expiryMs) };
  const call = { to, request, ...times, retry_on: retryOn?.length ? retryOn : undefined, about };
  // A courier does not check this, so that calls which are in the log are still sent.
  if (request.headers && "authorization" in request.headers) {
    throw new TypeError(`the call to ${to} has the header Authorization, which would enter the log; give \`outside\` \`headersFrom\``);
  }
  check({ call, answer });
  return { call, answer };
}

/** The data of the answer to a call. */
export function answered({ call }: Requested, { status, body, base64, error, in_doubt, headers }: Outcome): Outcome {
  return { status, body, base64, error, about: call.about ?? undefined, in_doubt: in_doubt || undefined, ...(headers && { headers }) };
}

/** Throws unless a call can be sent as it is, and stays below the address of its outside. */
export function check(requested: Requested): void {
  const why = flawOf(requested);
  if (why) throw new TypeError(`the call to ${requested.call.to} cannot be made: ${why}`);
}

/** It never shows a value, which may be a secret. */
export function flawOfHeaders(headers: Readonly<Record<string, string>> = {}): string | undefined {
  for (const [name, value] of Object.entries(headers)) {
    if (!TOKEN.test(name)) return "a header has an invalid name; use letters, digits and dashes";
    if (RESERVED_HEADERS.includes(name.toLowerCase())) return `the header ${name} is set when the call is made; leave it out`;
    if (typeof value !== "string" || CONTROL.test(value)) return `the header ${name} is no text, or has a control character; correct it`;
  }
}

export function inLowerCase(headers: [string, string][]): Record<string, string> {
  return Object.fromEntries(headers.map(([name, value]) => [name.toLowerCase(), value]));
}

function flawOf({ call, answer }: Requested): string | undefined {
  const { method, path, headers, idempotency_key: key = "", body = "" } = call.request;
  if (!answer || Buffer.byteLength(answer) > 256 || /^\$|\p{Cc}/u.test(answer)) return `"${answer}" cannot be the type of its answer; choose another`;
  if (!TOKEN.test(method) || method === "CONNECT") return `"${method}" is not a method; use one such as POST`;
  if (!/^\/[!-~]*$/.test(path) || /[#\\<>]|^[^?]*\/(\.|%2e){1,2}([/?]|$)/i.test(path)) {
    return `"${path}" is not a path; begin with a slash, and add other text as segments or a query`;
  }
  if (typeof key !== "string" || CONTROL.test(key)) return "its idempotency key is no text, or has a control character; correct it";
  if (typeof body !== "string") return "its body is no text; use `json` or `form`";
  if (!(call.timeout_ms > 0 && call.deadline_ms >= 0 && Math.max(call.timeout_ms, call.deadline_ms) <= WAIT_MS_MAX)) {
    return "its timeout or deadline is out of range; choose between 1 ms and 30 days";
  }
  const { expiry_ms = WAIT_MS_MAX } = call;
  if (!(expiry_ms > 0 && expiry_ms <= WAIT_MS_MAX)) return "its expiry is out of range; choose between 1 ms and 30 days";
  const size = Buffer.byteLength(stringify(call.about ?? null));
  return size > BODY_BYTES_MAX ? `it keeps ${size} bytes for its answer, the limit is ${BODY_BYTES_MAX}; keep less` : flawOfHeaders(headers);
}

function targetOf({ path, segments, query = {} }: Call): string {
  const [before = "", ...behind] = path.split("?");
  const fields = [behind.join("?"), fieldsOf(query)].filter(Boolean).join("&");
  return listed(segments).reduce((all, it) => `${all.replace(/\/$/, "")}/${encoded(it)}`, before) + (fields && `?${fields}`);
}

function contentOf({ json, form, body }: Call): [type?: string, body?: string] {
  if ([json, form, body].filter((it) => it !== undefined).length > 1) throw new TypeError("a call has one body; give only one of `json`, `form` and `body`");
  if (json !== undefined) return ["application/json", stringify(json)];
  return form ? ["application/x-www-form-urlencoded", fieldsOf(form)] : body === undefined ? [] : ["text/plain; charset=utf-8", body];
}

function fieldsOf(fields: Fields): string {
  const pairs = Object.entries(fields).flatMap(([name, value]) => {
    const isPlainList = Array.isArray(value) && !value.some(isNested);
    return isPlainList ? value.map((item): Pair => [name, item]) : flattened(name, value);
  });
  return pairs.map(([name, value]) => `${encoded(name)}=${encoded(value)}`).join("&");
}

function flattened(name: string, value: unknown): Pair[] {
  if (isNested(value)) return Object.entries(value).flatMap(([member, item]) => flattened(`${name}[${member}]`, item));
  return value === undefined || value === null ? [] : [[name, value]];
}

/** An object with a text of its own, such as a date or a decimal, is a plain value. */
function isNested(value: unknown): value is object {
  if (typeof value !== "object" || value === null) return false;
  const { toString } = value as { toString?: unknown };
  return Array.isArray(value) || typeof toString !== "function" || toString.call(value) === "[object Object]";
}

function encoded(value: unknown): string {
  return encodeURIComponent(String(value)).replace(/[!'()*]/g, (it) => `%${it.charCodeAt(0).toString(16).toUpperCase()}`);
}
