/** JSON whose numbers stay exact: one that a `number` would change is a `bigint`, or a `Decimal` if it has a fraction. */

import { randomUUID } from "node:crypto";

/** A number as the text that it has in JSON. */
export class Decimal {
  constructor(readonly text: string) {
    if (!/^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/.test(text)) throw new TypeError(`${text} is no number of JSON`);
  }

  toString(): string {
    return this.text;
  }
}

/** A value has `NaN` or an infinite number. */
export class NotFinite extends TypeError {}

/**
 * How the numbers in data are read. `native`: as a `number`, unless that would change them. `bigint`: each whole number as a
 * `bigint`, and others as a `Decimal`. `decimal`: each as a `Decimal`.
 */
export type Numbers = "native" | "bigint" | "decimal";

// Such numbers pass through `JSON` as strings that begin with this, which no data can know.
const MARK = randomUUID();
const MARKED = new RegExp(`"${MARK}([^"]*)"`, "g");
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
// `JSON` reads all numbers exactly but -0, fractions, exponents, and those from 9e15 on. A match within a string only costs time.
const MAYBE_INEXACT = /(?:^|[\s:,[])(?:-0|-?\d+[.eE]|-?9\d{15}|-?\d{17})/;

/** Small whole numbers stay a `number`, since versions and positions are among them; `asData` goes on from there. */
export function parse(text: string, numbers: Numbers = "native"): unknown {
  if (!MAYBE_INEXACT.test(text)) return JSON.parse(text);
  const stays = (token: string) => isExact(token) && (numbers === "native" || String(Number(token)) === token);
  const marked = text.replace(STRING_OR_NUMBER, (token) => (token[0] === '"' || stays(token) ? token : `"${MARK}${token}"`));
  return marked.length === text.length ? JSON.parse(text) : JSON.parse(marked, revive);
}

export function stringify(value: unknown): string {
  return JSON.stringify(value, mark).replace(MARKED, "$1");
}

/** As `stringify`, with the further arguments of `JSON.stringify`. */
export function formatted(value: unknown, replacer: (this: unknown, name: string, value: unknown) => unknown, spaces?: number | string): string {
  function replaceAndMark(this: unknown, name: string, part: unknown): unknown {
    return mark(name, replacer.call(this, name, part));
  }
  return (JSON.stringify(value, replaceAndMark, spaces) ?? "null").replace(MARKED, "$1");
}

/** A copy of what `parse` has read, as the data of an event. */
export function asData(value: unknown, numbers: Numbers = "native"): unknown {
  if (typeof value === "number" || typeof value === "bigint" || value instanceof Decimal) {
    if (numbers === "native") return value;
    return (numbers === "bigint" ? whole(String(value)) : undefined) ?? new Decimal(String(value));
  }
  if (Array.isArray(value)) return value.map((item) => asData(item, numbers));
  if (typeof value !== "object" || value === null) return value;
  const copy: Record<string, unknown> = { ...value };
  for (const name of Object.keys(copy)) copy[name] = asData(copy[name], numbers);
  return copy;
}

/** A copy that is written as this is now, whatever becomes of it. */
export function snapshot(value: unknown): unknown {
  return (parse(stringify([value]), "decimal") as [unknown])[0];
}

/** A snapshot in which each `number` is read as one again. Beyond 2 ** 53 a whole one gets `.0`, since digits alone are a `bigint`. */
export function keepingNumbers(value: unknown, visit?: (part: unknown) => void): unknown {
  const text = JSON.stringify([value], (name, part: unknown) => {
    visit?.(part);
    return isLarge(part) ? `${MARK}${String(part)}.0` : mark(name, part);
  });
  return (parse(text.replace(MARKED, "$1"), "decimal") as [unknown])[0];
}

/** Whether this is a `number` whose digits are read as a `bigint`. */
export function isLarge(value: unknown): boolean {
  return typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER && Math.abs(value) < 1e21;
}

/** Other languages write whole numbers also as `5.0` or `1e3`. */
function whole(text: string): bigint | undefined {
  const [, before = "", behind = "", exponent = "0"] = /^(-?\d+)(?:\.(\d+))?(?:[eE](.+))?$/.exec(text) ?? [];
  const digits = (before + behind).replace(/(?<!0)0+$/, "");
  const zeros = Number(exponent) + before.length - digits.length;
  if (!/[1-9]/.test(digits)) return 0n;
  return zeros >= 0 && zeros <= 308 ? BigInt(digits) * 10n ** BigInt(zeros) : undefined;
}

function isExact(token: string): boolean {
  if (/^-?\d+$/.test(token)) return Number.isSafeInteger(Number(token));
  const digits = (text: string) => text.replace(/[eE].*|[-.]/g, "").replace(/^0+|0+$/g, "");
  return digits(token) === digits(String(Number(token)));
}

function revive(_: string, value: unknown): unknown {
  if (typeof value !== "string" || !value.startsWith(MARK)) return value;
  const text = value.slice(MARK.length);
  return /^-?\d+$/.test(text) ? BigInt(text) : new Decimal(text);
}

function mark(_: string, value: unknown): unknown {
  if (typeof value === "number" && !Number.isFinite(value)) throw new NotFinite(`JSON has no ${value}`);
  // `JSON` would write both as `{}`.
  if (value instanceof Map) return Object.fromEntries(value);
  if (value instanceof Set) return [...(value as Set<unknown>)];
  return typeof value === "bigint" || value instanceof Decimal ? MARK + value.toString() : value;
}
