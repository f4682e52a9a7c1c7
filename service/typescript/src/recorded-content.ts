/**
 * The content of a request as text that can be digested, with and without its secrets.
 *
 * Stored digests rest on these texts, so they must never change.
 */

import { isDeepStrictEqual } from "node:util";

import { Decimal, parse, snapshot, stringify } from "./exact.js";
import { DATA_DEPTH_MAX, isNested, sizeOf } from "./limits.js";

// The bus keeps a body, also that of a request that was declined.
const BODY_BYTES_MAX = 16 << 10;
// A body will stand two levels down.
const BODY_DEPTH_MAX = DATA_DEPTH_MAX - 2;
const [STAND_IN, WHOLE_BODY] = ["(secret)", "the body"];

const SECRET_PART = /password|passwd|passphrase|passcode|secret|token|cookie|authorization|credential|apikey|accesskey|privatekey|sessionid/;
const SECRET_WORDS = ["pass", "pw", "pwd", "pin", "otp", "totp", "cvv", "cvc", "jwt", "auth", "bearer"];
const HALF_CHARACTER = /\p{Cs}/u;

/** The parts of a request that a middleware may change. */
export interface Inputs {
  parameters?: object;
  body?: unknown;
}

/** `json` can be stored. `text` is no JSON, or has half a character. `unfit` is too deep, or no text at all. */
type Body = { kind: "json"; value: unknown; text: string } | { kind: "text" | "unfit"; text?: string };

export class Content {
  /** It covers the secrets too. */
  readonly whole: string;
  private readonly parameters: unknown;
  private readonly body: Body;
  private readonly bodyText: string;
  private readonly namesInBody = new Set<string>();
  /** Whether each name is that of a secret. The items of a list repeat their names. */
  private readonly checkedNames = new Map<string, boolean>();
  private maskedText?: string;

  constructor(private readonly head: [method: string, route: string, caller: string | null], inputs: Inputs, private readonly declared: readonly string[]) {
    this.parameters = snapshot(asFields(inputs.parameters) ?? {});
    const body = (this.body = bodyOf(asFields(inputs.body)));
    this.bodyText = body.kind === "json" ? canonical(body.value, this.namesInBody) : canonical(body.kind === "text" ? body.text : STAND_IN);
    this.whole = this.joined(this.parameters, this.bodyText);
  }

  /** It has a stand-in for each secret. */
  get masked(): string {
    if (this.maskedText !== undefined) return this.maskedText;
    const found = new Set<string>();
    const [parameters, bodyText] = [this.withoutSecrets(this.parameters, found), this.maskedBodyText()];
    return (this.maskedText = found.size === 0 && bodyText === this.bodyText ? this.whole : this.joined(parameters, bodyText));
  }

  get hasSecret(): boolean {
    return this.masked !== this.whole;
  }

  /** As `whole`, but it also tells unfit bodies apart. */
  get exact(): string {
    return this.body.kind === "unfit" ? this.joined(this.parameters, canonical(this.body.text ?? STAND_IN)) : this.whole;
  }

  /** Whether these inputs have this content, as far as that shows without parsing them. It does for most requests. */
  isPlainlyOf({ parameters, body }: Inputs): boolean {
    return this.body.kind === "json" && Buffer.isBuffer(body) && (body.toString() || "null") === this.body.text && isDeepStrictEqual(parameters, this.parameters);
  }

  /** What may be put on record, and the names of what may not. */
  recordable(): { parameters: Record<string, string>; body: unknown; leftOut: string[] } {
    const found = new Set<string>();
    const parameters = asTexts(this.withoutSecrets(this.parameters, found));
    if (this.body.kind !== "json" || Buffer.byteLength(this.bodyText) > BODY_BYTES_MAX) return { parameters, body: null, leftOut: [...found, WHOLE_BODY] };
    const body = this.withoutSecrets(this.body.value, found);
    return { parameters, body, leftOut: [...found] };
  }

  private joined(parameters: unknown, bodyText: string): string {
    return `${canonical([...this.head, asTexts(parameters)]).slice(0, -1)},${bodyText}]`;
  }

  private maskedBodyText(): string {
    const { body, bodyText } = this;
    const hasSecretName = (names: Iterable<string>) => [...names].some((name) => this.isSecret(name));
    if (body.kind === "json") return hasSecretName(this.namesInBody) ? canonical(this.withoutSecrets(body.value)) : bodyText;
    // The secrets of a text cannot be told from the rest.
    return body.kind === "text" && hasSecretName(wordsOf(body.text ?? "")) ? canonical(STAND_IN) : bodyText;
  }

  private isSecret(name: string): boolean {
    let isSecret = this.checkedNames.get(name);
    if (isSecret === undefined) this.checkedNames.set(name, (isSecret = this.declared.includes(name.toLowerCase()) || isUsualSecret(name)));
    return isSecret;
  }

  private withoutSecrets(value: unknown, found?: Set<string>): unknown {
    if (Array.isArray(value)) return value.map((item) => this.withoutSecrets(item, found));
    if (!isNested(value)) return value;
    const kept = Object.entries(value).map(([name, item]) => {
      if (!this.isSecret(name)) return [name, this.withoutSecrets(item, found)];
      found?.add(name);
      return [name, STAND_IN];
    });
    return Object.fromEntries(kept);
  }
}

export function wordsOf(text: string): string[] {
  return text.split(/[^\p{L}\p{N}_-]+/u);
}

/** Whether a JSON value has at most so many levels, no half of a character, and no number beyond all floats. */
export function isStorable(value: unknown, levels: number): boolean {
  if (typeof value === "string") return !HALF_CHARACTER.test(value);
  if (typeof value === "number") return Number.isFinite(value);
  if (typeof value === "bigint" || value instanceof Decimal) return Number.isFinite(Number(value.toString()));
  if (!isNested(value)) return true;
  if (levels === 0) return false;
  if (Array.isArray(value)) return value.every((item) => isStorable(item, levels - 1));
  return Object.keys(value).every((name) => !HALF_CHARACTER.test(name) && isStorable(value[name], levels - 1));
}

function isUsualSecret(name: string): boolean {
  const words = name.replace(/(?<=[a-z])(?=[A-Z])/g, " ").toLowerCase().split(/\P{L}+/u);
  return SECRET_PART.test(words.join("")) || words.some((word) => SECRET_WORDS.includes(word));
}

/** JSON would write `URLSearchParams` as `{}`. */
function asFields(value: unknown): unknown {
  return value instanceof URLSearchParams ? Object.fromEntries(value) : value;
}

function asTexts(parameters: unknown): Record<string, string> {
  const given = Object.entries(parameters as object).filter(([, it]) => it !== null);
  return Object.fromEntries(given.map(([name, it]) => [name, typeof it === "string" ? it : stringify(it)]));
}

function bodyOf(given: unknown): Body {
  const sent = given instanceof Uint8Array || given instanceof ArrayBuffer ? new TextDecoder().decode(given) : given;
  const text = typeof sent === "string" ? sent : undefined;
  try {
    const json = text === undefined ? stringify(sent ?? null) : text.trim() || "null";
    const value = parse(json);
    if (isStorable(value, BODY_DEPTH_MAX)) return { kind: "json", value, text: json };
    // This throws unless its depth is the only flaw.
    sizeOf(value);
    return { kind: "unfit", text };
  } catch {
    return { kind: text === undefined ? "unfit" : "text", text };
  }
}

/** JSON in which the order of members does not show. It adds their names to `names`. */
function canonical(value: unknown, names?: Set<string>): string {
  if (isPrimitive(value)) return JSON.stringify(value);
  if (Array.isArray(value)) return value.every(isPrimitive) ? JSON.stringify(value) : `[${value.map((item) => canonical(item, names)).join(",")}]`;
  if (!isNested(value)) return String(value);
  const members = Object.keys(value).sort().map((name) => {
    names?.add(name);
    return `${JSON.stringify(name)}:${canonical(value[name], names)}`;
  });
  return `{${members.join(",")}}`;
}

function isPrimitive(value: unknown): boolean {
  return value === null || (typeof value !== "object" && typeof value !== "bigint");
}
