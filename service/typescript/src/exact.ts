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

// Such numbers pass through `JSON` as strings that begin with this, which no data can know.
const MARK = randomUUID();
const MARKED = new RegExp(`"${MARK}([^"]*)"`, "g");
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

export function parse(text: string): unknown {
  const marked = text.replace(STRING_OR_NUMBER, (token) => (token[0] === '"' || isExact(token) ? token : `"${MARK}${token}"`));
  return marked.length === text.length ? JSON.parse(text) : JSON.parse(marked, revive);
}

export function stringify(value: unknown): string {
  return JSON.stringify(value, mark).replace(MARKED, "$1");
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
  if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`JSON has no ${value}`);
  return typeof value === "bigint" || value instanceof Decimal ? MARK + value.toString() : value;
}
