/**
 * What is put on record of a request.
 *
 * Secret fields are left out at any depth, and only a second digest covers them. A body is left out whole if it is large, or no JSON.
 * Personal values and card numbers need no rule here: the bus stores request and result beside the log, where they expire.
 */

import { createHash } from "node:crypto";

import { parse, snapshot, stringify } from "./exact.js";
import { DATA_DEPTH_MAX, depthOf, isNested, sizeOf } from "./limits.js";

// The bus keeps a body, also that of a request that was declined.
const BODY_BYTES_MAX = 16 << 10;
const [STAND_IN, WHOLE_BODY] = ["(secret)", "the body"];

const SECRET_PART = /password|passwd|passphrase|passcode|secret|token|cookie|authorization|credential|apikey|accesskey|privatekey|sessionid/;
const SECRET_WORDS = ["pass", "pw", "pwd", "pin", "otp", "totp", "cvv", "cvc", "jwt", "auth", "bearer"];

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
}

/** The fields of a recorded request, the digest of its content, and its status. */
export interface Recorded {
  fields: object;
  hash: string;
  status: number;
  /** A digest that covers the secrets too. */
  secretHash(salt: string): string;
  hasSecret: boolean;
  /** The bus finds secrets in a response by itself, but for those that the service has named. */
  secretFields(response: string): string[];
}

export function recordOf(request: Request, declaredSecrets: readonly string[]): Recorded {
  const [method, route, status] = [request.method.toUpperCase(), request.route.replace(/\/:(\w+)/g, "/{$1}"), request.status ?? 200];
  if (!route.startsWith("/") || route.includes("?")) {
    throw new TypeError("a route begins with a slash, and has no query; write one like /orders/{id}, and give values as `parameters`");
  }
  if (!Number.isInteger(status) || status < 200 || status > 399) {
    throw new RangeError(`${status} is no status of a success; choose one from 200 to 399, or throw \`Declined\``);
  }
  const time = request.time === undefined ? undefined : Math.floor(request.time * 1_000);
  if (time !== undefined && !(Number.isSafeInteger(time) && time >= 0)) {
    throw new RangeError(`${String(request.time)} is no time of a request; give the milliseconds since 1970, as \`Date.now()\` does`);
  }
  const secrets = new Secrets(declaredSecrets.map((name) => name.toLowerCase()));
  const parameters = parametersOf(request, secrets);
  const [{ body, isKept }, caller] = [bodyOf(asFields(request.body), secrets), request.caller?.toString()];
  const leftOut = isKept ? [...secrets.found] : [...secrets.found, WHOLE_BODY];
  const fields = {
    method,
    route,
    parameters: Object.keys(parameters).length > 0 ? parameters : undefined,
    body: isKept && body !== null ? body : undefined,
    caller,
    ...(request.key ? { key: request.key } : {}),
    left_out: leftOut.length > 0 ? leftOut : undefined,
    time,
  };
  const content = canonical([method, route, caller ?? null, parameters, body]);
  const none = new Secrets([], false);
  const whole = leftOut.length > 0 ? canonical([method, route, caller ?? null, parametersOf(request, none), bodyOf(asFields(request.body), none).body]) : content;
  return {
    fields,
    hash: digestOf(content),
    status,
    secretHash: (salt) => digestOf(`${salt}\n${whole}`),
    hasSecret: whole !== content,
    secretFields: (response) => secrets.declared.filter((name) => wordsOf(response.toLowerCase()).includes(name)),
  };
}

/** The id of an adapter's decision. A key is valid for one caller, whose name must not stay in the log for ever. */
export function idOf({ caller, key }: Request): string | undefined {
  return key === undefined || caller === undefined ? key : digestOf(`${caller}\n${key}`);
}

function digestOf(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}

function wordsOf(text: string): string[] {
  return text.split(/[^\p{L}\p{N}_-]+/u);
}

function parametersOf(request: Request, secrets: Secrets): Record<string, string> {
  const given = Object.entries(secrets.removedFrom(snapshot(asFields(request.parameters) ?? {})) as object).filter(([, it]) => it !== null);
  return Object.fromEntries(given.map(([name, it]) => [name, typeof it === "string" ? it : stringify(it)]));
}

class Secrets {
  readonly found = new Set<string>();

  constructor(readonly declared: readonly string[], readonly hasAny = true) {}

  include(name: string): boolean {
    if (!this.hasAny) return false;
    const words = name.replace(/(?<=[a-z])(?=[A-Z])/g, " ").toLowerCase().split(/\P{L}+/u);
    return this.declared.includes(name.toLowerCase()) || SECRET_PART.test(words.join("")) || words.some((word) => SECRET_WORDS.includes(word));
  }

  removedFrom(value: unknown): unknown {
    if (Array.isArray(value)) return value.map((item) => this.removedFrom(item));
    if (!isNested(value)) return value;
    const kept = Object.entries(value).map(([name, item]) => {
      if (!this.include(name)) return [name, this.removedFrom(item)];
      this.found.add(name);
      return [name, STAND_IN];
    });
    return Object.fromEntries(kept);
  }
}

/** JSON would write `URLSearchParams` as `{}`. */
function asFields(value: unknown): unknown {
  return value instanceof URLSearchParams ? Object.fromEntries(value) : value;
}

/** What counts for the digest, and whether that may be recorded. */
function bodyOf(given: unknown, secrets: Secrets): { body: unknown; isKept: boolean } {
  const sent = given instanceof Uint8Array || given instanceof ArrayBuffer ? new TextDecoder().decode(given) : given;
  let body, size;
  try {
    body = parse(typeof sent === "string" ? sent.trim() || "null" : stringify(sent ?? null));
    size = sizeOf(body);
  } catch {
    // Its secrets cannot be told from the rest.
    const isHarmless = typeof sent === "string" && !wordsOf(sent).some((word) => secrets.include(word));
    return { body: isHarmless ? sent : STAND_IN, isKept: false };
  }
  // It will stand two levels down.
  if (depthOf(body) > DATA_DEPTH_MAX - 2) return { body: STAND_IN, isKept: false };
  if (size > BODY_BYTES_MAX) return { body: new Secrets(secrets.declared, secrets.hasAny).removedFrom(body), isKept: false };
  return { body: secrets.removedFrom(body), isKept: true };
}

/** JSON in which the order of members does not show. */
function canonical(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonical).join(",")}]`;
  if (!isNested(value)) return stringify(value);
  const members = Object.keys(value).sort().map((name) => `${stringify(name)}:${canonical(value[name])}`);
  return `{${members.join(",")}}`;
}
