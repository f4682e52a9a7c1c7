/**
 * What is put on record of a request.
 *
 * Secret fields are left out at any depth, and only a second digest covers them. A body is left out whole if it is large, or no JSON.
 * Personal values and card numbers need no rule here: the bus stores request and result beside the log, where they expire.
 */

import { createHash } from "node:crypto";

import { Content, type Inputs, wordsOf } from "./recorded-content.js";

/** A request for `decide` to record. */
export interface Request {
  method: string;
  /** A pattern such as `/orders/{id}` or `/orders/:id`. It is never forgotten, so put no value into it. */
  route: string;
  /** Those of path and query. */
  parameters?: object;
  /** Its bytes, its text, or the JSON that was read of it. */
  body?: unknown;
  caller?: string;
  /** That of its response, unless it is declined. The default is 200. */
  status?: number;
  /** The `Date.now()` by which the route decides. Rules of invariants get it as `request.time`. */
  time?: number;
  /** Its `Idempotency-Key`, if the `id` of `decide` is not just that. By it a simulation finds the events of a request. */
  key?: string;
  /** @internal */
  adapter?: AdapterFacts;
}

/** What only an adapter knows of a request. One without a key has neither member, since nothing repeats it. */
export interface AdapterFacts {
  /** Who has sent it, if the application names no caller. */
  user?: string;
  /** Its inputs before any middleware. */
  sent?: Inputs;
}

/** The members of a record by which a repeat is recognised. All but `hash` are salted with the record's key. */
export interface Digests {
  hash: string;
  /** It covers the secrets too. */
  secret_hash?: string;
  /** It covers what was sent, where the other two do not. */
  sent_hash?: string;
  user_hash?: string;
}

/** A request in the form in which it is recorded, and compared with an earlier one. */
export class Recorded {
  readonly fields: { method: string; route: string; time?: number } & Record<string, unknown>;
  readonly status: number;
  readonly isOfAdapter: boolean;
  private readonly content: Content;
  private readonly sent: Content;
  private readonly user?: string;

  constructor(request: Request, private readonly declaredSecrets: readonly string[]) {
    const [method, route, caller] = [request.method.toUpperCase(), patternOf(request.route), request.caller?.toString()];
    const contentOf = (inputs: Inputs) => new Content([method, route, caller ?? null], inputs, declaredSecrets);
    this.status = checkedStatus(request.status ?? 200);
    this.isOfAdapter = request.adapter !== undefined;
    this.content = contentOf(request);
    const { sent, user } = request.adapter ?? {};
    this.sent = !sent || this.content.isPlainlyOf(sent) ? this.content : contentOf(sent);
    this.user = user;
    const { parameters, body, leftOut } = this.content.recordable();
    this.fields = {
      method,
      route,
      parameters: Object.keys(parameters).length > 0 ? parameters : undefined,
      body: body ?? undefined,
      caller,
      ...(request.key ? { key: request.key } : {}),
      left_out: leftOut.length > 0 ? leftOut : undefined,
      time: microsecondsOf(request.time),
    };
  }

  digests(salt: string, hasSecretResponse: boolean): Digests {
    const { content, sent, user } = this;
    const isSentCovered = sent === content || sent.exact === content.whole;
    const hasSecret = hasSecretResponse || content.hasSecret || (!isSentCovered && sent.hasSecret);
    return {
      hash: digestOf(content.masked),
      secret_hash: hasSecret ? salted(salt, content.whole) : undefined,
      sent_hash: isSentCovered ? undefined : salted(salt, sent.exact),
      user_hash: user === undefined ? undefined : salted(salt, user),
    };
  }

  /** A record without a user is for anyone. */
  hasUserOf(first: Digests, salt: string): boolean {
    return first.user_hash === undefined || (this.user !== undefined && first.user_hash === salted(salt, this.user));
  }

  hasContentOf(first: Digests, salt: string): boolean {
    if (first.sent_hash !== undefined) return first.sent_hash === salted(salt, this.sent.exact);
    const hasSecretsOfFirst = ({ whole }: Content) => first.secret_hash === undefined || first.secret_hash === salted(salt, whole);
    return [this.content, this.sent].some((content) => first.hash === digestOf(content.masked) && hasSecretsOfFirst(content));
  }

  /** The bus finds secrets in a response by itself, but for those that the service has named. */
  secretFields(response: string): string[] {
    const text = this.declaredSecrets.length > 0 ? response.toLowerCase() : "";
    return this.declaredSecrets.filter((name) => text.includes(name) && wordsOf(text).includes(name));
  }
}

export function recordOf(request: Request, declaredSecrets: readonly string[]): Recorded {
  return new Recorded(request, declaredSecrets.map((name) => name.toLowerCase()));
}

/** The id of an adapter's decision. A key is valid for one caller, whose name must not stay in the log for ever. */
export function idOf({ caller, key }: Request): string | undefined {
  return key === undefined || caller === undefined ? key : salted(caller, key);
}

export function checkedStatus(status: number): number {
  if (Number.isInteger(status) && status >= 200 && status <= 399) return status;
  throw new RangeError(`${status} is no status of a success; choose one from 200 to 399, or throw \`Declined\``);
}

function patternOf(route: string): string {
  if (route.startsWith("/") && !route.includes("?")) return route.replace(/\/:(\w+)/g, "/{$1}");
  throw new TypeError("a route begins with a slash, and has no query; write one like /orders/{id}, and give values as `parameters`");
}

function microsecondsOf(milliseconds?: number): number | undefined {
  if (milliseconds === undefined) return undefined;
  const time = Math.floor(milliseconds * 1_000);
  if (Number.isSafeInteger(time) && time >= 0) return time;
  throw new RangeError(`${milliseconds} is no time of a request; give the milliseconds since 1970, as \`Date.now()\` does`);
}

function salted(salt: string, text: string): string {
  return digestOf(`${salt}\n${text}`);
}

function digestOf(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}
