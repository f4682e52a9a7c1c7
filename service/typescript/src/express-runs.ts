/** One run of a route's decision: its own request and response, and what the log keeps of them. */

import { isUtf8 } from "node:buffer";
import { type OutgoingHttpHeaders, validateHeaderName, validateHeaderValue } from "node:http";

import type { Application, Request, Response } from "express";

import { Declined } from "./errors.js";
import { formatted, stringify } from "./exact.js";
import { Draft, listOfHeaders } from "./express-drafts.js";
import { asDeclined } from "./express-errors.js";
import { requestOfRun } from "./express-requests.js";
import { type Header, KeptRefusal, type KeptResponse, PendingResponse, isPassing } from "./kept-responses.js";

const PLAIN_JSON = "application/json; charset=utf-8";
const JSON_TYPE = /^[^;]*[/+]json\s*(;|$)/i;

/** What all runs for one request share. */
export interface Exchange {
  readonly request: Request;
  readonly response: Response;
  /** That of the route. */
  readonly status: number;
  /** The body, if no parser has read it. */
  readonly unparsed?: Buffer;
}

/** It ends a decision without a commit, and is sent as it is. */
export class UnkeptResponse extends Error {
  constructor(readonly response: KeptResponse) {
    super(`the decision responds with ${response.status}`);
  }
}

export class Run extends PendingResponse {
  readonly #exchange: Exchange;
  readonly #request: Request;
  #draft?: Draft;
  #result: unknown;

  constructor(exchange: Exchange) {
    super();
    this.#exchange = exchange;
    this.#request = requestOfRun(exchange.request, exchange.unparsed, () => this.response);
  }

  /** Most decisions only return a value, so it is made on demand. */
  get response(): Response {
    this.#draft ??= new Draft(this.#request, this.#exchange.response, this.#exchange.status);
    return this.#draft.response;
  }

  async take(decide: (request: Request) => unknown): Promise<this> {
    try {
      const result = await decide(this.#request);
      for (const rendering of this.#draft?.renderings ?? []) await rendering;
      if (this.#draft?.failures.length) throw this.#draft.failures[0];
      this.#result = result === this.#draft?.response ? null : (result ?? null);
      return this;
    } catch (error) {
      if (this.#draft) this.#draft.isClosed = true;
      throw this.#refusalFor(error) ?? error;
    }
  }

  override finish(): KeptResponse {
    const [draft, { request, response: real }] = [this.#draft, this.#exchange];
    if (draft) draft.isClosed = true;
    if (draft?.failures.length) throw this.#refusalFor(draft.failures[0]) ?? draft.failures[0];
    if (real.headersSent) throw new TypeError("the response was sent before its decision ended, so that has no effect; respond only by the decision's own `response`");
    const [status, headers] = [draft?.response.statusCode ?? this.#exchange.status, draft?.headers() ?? []];
    if (!Number.isInteger(status) || status < 200 || status > 999) throw new RangeError(`${status} is no final status; choose one from 200 to 599`);
    const type = headers.find(([name]) => name === "content-type")?.[1];
    const content = draft?.body ? contentOfBytes(draft.body, type) : contentOfResult(this.#result, type, request.app);
    const own = headers.filter(([name, value]) => content.encoding || name !== "content-type" || value !== PLAIN_JSON);
    const response = { status, ...content, headers: own.length > 0 || status >= 400 ? own : undefined };
    if (isPassing(status)) throw new UnkeptResponse(response);
    return draft ? { ...response, followUp: () => draft.followUp() } : response;
  }

  /** A campaign compares two runs by this. */
  toJSON(): unknown {
    const draft = this.#draft;
    return draft ? { status: draft.response.statusCode, headers: draft.headers(), body: draft.body?.toString() ?? this.#result } : this.#result;
  }

  /** The app's error handlers must see no more of the first request's refusal than of its repeats. */
  #refusalFor(error: unknown): KeptRefusal | undefined {
    const declined = error instanceof Declined ? error : asDeclined(error);
    if (!declined) return undefined;
    const ofError = listOfHeaders((error as { headers?: OutgoingHttpHeaders }).headers ?? {});
    for (const [name, value] of ofError) {
      validateHeaderName(name);
      validateHeaderValue(name, value);
    }
    const isReplaced = ([name]: Header) => name !== "set-cookie" && ofError.some(([other]) => other === name);
    const headers = [...(this.#draft?.headers() ?? []).filter((header) => !isReplaced(header)), ...ofError];
    // An error handler writes the body.
    return new KeptRefusal(declined, headers.filter(([name]) => !/^content-(type|length|encoding)$/.test(name)), false);
  }
}

type Content = Pick<KeptResponse, "body" | "encoding">;

function contentOfResult(result: unknown, type: string | undefined, app: Application): Content {
  const isStream = typeof result === "object" && result !== null && (Symbol.asyncIterator in result || "arrayBuffer" in result && typeof result.arrayBuffer === "function");
  if (isStream) throw new TypeError("a decision has returned a stream, which the log cannot keep; read it whole, and send it with `response.send`");
  const isRaw = type !== undefined && (result instanceof Uint8Array || (typeof result === "string" && !JSON_TYPE.test(type)));
  return isRaw ? contentOfBytes(Buffer.from(result), type) : { body: jsonOf(result, app) };
}

/** JSON is kept as such, so that the bus finds its secrets. */
function contentOfBytes(bytes: Buffer, type = ""): Content {
  if (!isUtf8(bytes)) return { body: `"${bytes.toString("base64")}"`, encoding: "base64" };
  const text = bytes.toString();
  return JSON_TYPE.test(type) && isJson(text) ? { body: text } : { body: JSON.stringify(text), encoding: "text" };
}

/** It obeys the app's settings as `response.json` does, and keeps numbers exact. */
function jsonOf(value: unknown, app: Application): string {
  const [replacer, spaces] = [app.get("json replacer") as unknown, app.get("json spaces") as number | string | undefined];
  const text = replacer || spaces ? formatted(value, asFunction(replacer), spaces) : stringify([value]).slice(1, -1);
  return app.get("json escape") ? text.replace(/[<>&]/g, (character) => `\\u00${character.charCodeAt(0).toString(16)}`) : text;
}

/** A replacer may also be the list of the members to keep. */
function asFunction(replacer: unknown): (this: unknown, name: string, value: unknown) => unknown {
  if (typeof replacer === "function") return replacer as (name: string, value: unknown) => unknown;
  return function (name, value) {
    return !Array.isArray(replacer) || name === "" || Array.isArray(this) || replacer.includes(name) ? value : undefined;
  };
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
