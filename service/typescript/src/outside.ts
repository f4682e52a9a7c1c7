/** Another system: where it is, and one attempt to call it. */

import http, { type IncomingHttpHeaders, type IncomingMessage } from "node:http";
import https from "node:https";
import { gunzipSync, inflateSync } from "node:zlib";

import { BODY_BYTES_MAX, type Outcome, type Request, flawOfHeaders, inLowerCase } from "./calls.js";
import { Connections } from "./connections.js";
import type { Event } from "./events.js";
import { HeaderNames, KEY_HEADER } from "./header-names.js";
import { KEY_LIFETIME, flawOfLifetime } from "./key-lifetime.js";
import { type PaceOptions, flawOfPace } from "./pace.js";
import { timerMs, within } from "./waiting.js";

type Headers = Readonly<Record<string, string>>;

export interface OutsideOptions extends PaceOptions {
  /** For every request, such as `Authorization`. A call cannot replace them. */
  headers?: Headers;
  /** Headers that change, such as an access token. It runs before each attempt, so let it cache what is costly. It gets the event of the call. */
  headersFrom?: (call: Event) => Headers | Promise<Headers>;
  /**
   * A call that gets 401 is retried until the credentials work, whatever its deadline. With `true`, so is one that gets 403.
   * With `false`, both statuses are final.
   */
  holdUnauthorized?: boolean;
  /**
   * How long it remembers an idempotency key. After that, a call that may have taken effect is not sent again under its key, and
   * ends as unknown. With 0, a call takes effect at most once. 1e13 means for ever. Without it, such a call is held.
   */
  keyLifetimeMs?: number;
  /** The header that carries the idempotency key, such as `PayPal-Request-Id`. The default is `Idempotency-Key`. */
  keyHeader?: string;
  /** The headers of responses that an `Outcome` keeps, up to eight. By default it keeps none. */
  responseHeaders?: readonly string[];
  /**
   * Calls that follow each other closely share a connection. That is faster, but if the other side closes one without saying so,
   * the call on it is in doubt.
   */
  keepConnections?: boolean;
  /** The certificates to trust, in PEM. The default is those that Node trusts. */
  ca?: string | Buffer;
}

/** How an attempt has ended. It `isBroken` if the response has not arrived whole; a repeat may bring it. */
export type Reply = Outcome & { retryAfterMs: number; sent: "perhaps" | "no" | "lacks headers"; isBroken?: boolean };

const TOO_LARGE = { body: "", error: `the body has more bytes than the limit, which is ${BODY_BYTES_MAX}` };
const INFLATERS = new Map([["gzip", gunzipSync], ["x-gzip", gunzipSync], ["deflate", inflateSync]]);
const HEAD_BYTES_MAX = 256 << 10;

export class Outside {
  readonly pace: PaceOptions;
  readonly keyLifetimeMs?: number;
  private readonly url: URL;
  private readonly headers: Record<string, string>;
  private readonly headerNames: HeaderNames;
  private readonly connections: Connections;
  private readonly headersFrom: OutsideOptions["headersFrom"];
  private readonly holdsUnauthorized: boolean | undefined;

  constructor(readonly name: string, address: string, options: OutsideOptions) {
    const { headers = {}, headersFrom, holdUnauthorized, keyLifetimeMs, keepConnections = false, ca, rate, atOnce } = options;
    if (typeof headers === "function") throw new TypeError(`the outside ${name}: its headers are a function; give that as \`headersFrom\``);
    [this.headersFrom, this.holdsUnauthorized] = [headersFrom, holdUnauthorized];
    this.pace = { rate, atOnce };
    this.keyLifetimeMs = keyLifetimeMs;
    this.headerNames = new HeaderNames(options.keyHeader, options.responseHeaders);
    const isValid = URL.canParse(address) && /^https?:\/\/[^@/?]+(\/[^?]*)?$/i.test(address.trim());
    const why = isValid
      ? (flawOfHeaders(headers) ?? flawOfPace(this.pace) ?? flawOfLifetime(keyLifetimeMs) ?? this.headerNames.flaw())
      : "its address is not valid; write one like https://pay.example/v1, without a query or a password";
    if (why) throw new TypeError(`the outside ${name}: ${why}`);
    [this.url, this.headers] = [new URL(address), inLowerCase(Object.entries(headers))];
    this.connections = new Connections(this.url.protocol === "https:", keepConnections, ca);
  }

  /** What each of its calls tells the simulator and `dacapo why`, if anything. */
  attributes(): Record<string, string> | undefined {
    const attributes: Record<string, string> = {};
    if (this.headerNames.key) attributes[KEY_HEADER] = this.headerNames.key;
    if (this.keyLifetimeMs !== undefined) attributes[KEY_LIFETIME] = String(Math.round(this.keyLifetimeMs));
    return Object.keys(attributes).length > 0 ? attributes : undefined;
  }

  /** Whether the call waits until the credentials work. */
  holds({ status, sent }: Reply): boolean {
    if (this.holdsUnauthorized === undefined) return status === 401;
    return this.holdsUnauthorized && (status === 401 || status === 403 || sent === "lacks headers");
  }

  /** The status counts, whatever becomes of the rest. */
  async attempt(call: Event, request: Request, timeoutMs: number, warn: (text: string) => void): Promise<Reply> {
    const endsAt = performance.now() + timeoutMs;
    let headers: Headers = this.headers;
    try {
      if (this.headersFrom) headers = await within(timeoutMs, () => new Error(`no result within ${timeoutMs} ms`), () => this.currentHeaders(call));
    } catch (error) {
      // It may name a secret, so it stays out of the log of the bus.
      warn(`the function for the headers of a call failed: ${String(error)}`);
      return { body: "", error: "the function for its headers failed", retryAfterMs: 0, sent: "lacks headers" };
    }
    return this.exchange({ ...request, headers: { ...request.headers, ...headers } }, timeoutMs, endsAt, warn);
  }

  /** Ends the attempts that are under way. */
  hangUp(): void {
    this.connections.close();
  }

  private async currentHeaders(call: Event): Promise<Headers> {
    const given = this.headersFrom ? await this.headersFrom(call) : {};
    const why = flawOfHeaders(given);
    if (why) throw new TypeError(why);
    return { ...this.headers, ...inLowerCase(Object.entries(given)) };
  }

  private exchange(request: Request, timeoutMs: number, endsAt: number, warn: (text: string) => void): Promise<Reply> {
    const isSecure = this.url.protocol === "https:";
    const sent = (isSecure ? https : http).request(this.url, this.optionsOf(request));
    this.connections.noteRequest(sent);
    let isConnecting = false;
    sent.on("socket", (socket) => {
      isConnecting = socket.connecting;
      // No byte of the request leaves before the handshake has ended, and the certificate is trusted.
      if (isConnecting) socket.once(isSecure ? "secureConnect" : "connect", () => (isConnecting = false));
    });
    let [beginning, answer] = ["", undefined as IncomingMessage | undefined];
    const noteBeginning = (bytes: Buffer) => (beginning = (beginning + bytes.toString("latin1", 0, 16)).slice(0, 16));
    return new Promise((resolve) => {
      const status = () => answer?.statusCode ?? (Number(/^HTTP\/1\.[01] ([2-9]\d\d)\s/.exec(beginning)?.[1]) || undefined);
      const end = (body: Outcome & Pick<Reply, "isBroken">) => {
        clearTimeout(late);
        const headers = answer && this.headerNames.kept(answer, warn);
        resolve({ ...body, status: status(), headers, retryAfterMs: retryAfterMs(answer?.headers ?? {}), sent: isConnecting ? "no" : "perhaps" });
        sent.socket?.off("data", noteBeginning);
        // After a whole response, the connection may already serve another request.
        if (!answer?.readableEnded || !sent.writableFinished) sent.destroy();
      };
      const breakOff = (error: string) => end({ body: "", error, isBroken: true });
      const fail = ({ message, code }: NodeJS.ErrnoException) => breakOff(`${status() ? "the answer broke off: " : ""}${message || code}`);
      // If a handler has blocked the loop, the answer may be there and unread.
      const giveUp = () => setImmediate(() => breakOff(`no ${status() ? "whole body" : "answer"} within ${timeoutMs} ms`));
      const late = setTimeout(giveUp, timerMs(Math.max(1, endsAt - performance.now()))).unref();
      sent.on("socket", (socket) => socket.prependListener("data", noteBeginning));
      sent.on("error", () => {
        if (sent.reusedSocket && performance.now() < endsAt) this.connections.noteFailureOfKept();
      });
      sent.on("response", (response) => void bodyOf((answer = response)).then(end, fail));
      sent.on("error", fail).end(Buffer.from(request.body ?? ""));
    });
  }

  private optionsOf({ method, path, headers, idempotency_key: key = "", body }: Request): http.RequestOptions {
    const length = body && { "content-length": String(Buffer.byteLength(body)) };
    const all = Object.entries({ "user-agent": "dacapo", ...headers, [this.headerNames.ofKey]: key, ...length });
    return {
      method,
      // The path `/` is the address itself, such as that of a webhook.
      path: /^\/(\?|$)/.test(path) ? this.url.pathname + path.slice(1) : this.url.pathname.replace(/\/+$/, "") + path,
      // Node writes each character of a header as one byte.
      headers: Object.fromEntries(all.map(([name, value]) => [name, Buffer.from(value).toString("latin1")])),
      agent: this.connections.agent(),
      maxHeaderSize: HEAD_BYTES_MAX,
    };
  }
}

async function bodyOf(answer: IncomingMessage): Promise<Outcome> {
  const pieces: Buffer[] = [];
  let size = 0;
  for await (const piece of answer as AsyncIterable<Buffer>) {
    if ((size += piece.length) > BODY_BYTES_MAX) return TOO_LARGE;
    pieces.push(piece);
  }
  return decoded(answer.headers, Buffer.concat(pieces));
}

/** A body as its headers say, or as the bytes that came. */
export function decoded(headers: IncomingHttpHeaders, bytes: Buffer): Outcome {
  for (const coding of (headers["content-encoding"] ?? "").toLowerCase().split(/\s*,\s*/).reverse()) {
    const result = bytes.length === 0 || ["", "identity"].includes(coding) ? bytes : inflated(coding, bytes);
    if (!Buffer.isBuffer(result)) return result;
    bytes = result;
  }
  if (bytes.length === 0) return { body: "" };
  const label = /charset="?([^";\s]*)/.exec((headers["content-type"] ?? "").toLowerCase())?.[1];
  // This label leaves the byte order to the mark.
  const isBigEndian = label === "utf-16" && bytes.toString("hex", 0, 2) === "feff";
  try {
    const body = new TextDecoder(isBigEndian ? "utf-16be" : label, { fatal: true }).decode(bytes);
    return Buffer.byteLength(body) > BODY_BYTES_MAX ? TOO_LARGE : { body };
  } catch {
    return { body: bytes.toString("base64"), base64: true };
  }
}

function inflated(coding: string, bytes: Buffer): Buffer | Outcome {
  const inflate = INFLATERS.get(coding);
  try {
    if (inflate) return inflate(bytes, { maxOutputLength: BODY_BYTES_MAX });
  } catch (error) {
    if (error instanceof RangeError) return TOO_LARGE;
  }
  return { body: bytes.toString("base64"), base64: true, error: "its Content-Encoding cannot be decoded" };
}

/** Seconds, or a date. That is on the outside's clock, if the answer has one. */
function retryAfterMs({ "retry-after": pause = "", date = "" }: IncomingHttpHeaders): number {
  return /^\d+$/.test(pause) ? Number(pause) * 1000 : Math.max(0, httpDate(pause) - (httpDate(date) || Date.now()) || 0);
}

/** All three forms are in GMT, but that of C's `asctime` does not say so. `Date.parse` would also take a number for a date. */
function httpDate(text: string): number {
  if (!/\d\d:\d\d:\d\d/.test(text)) return NaN;
  return Date.parse(/ \d\d:\d\d:\d\d( \d{4})?$/.test(text) ? `${text} GMT` : text);
}
