/**
 * Compares what the runs of a step have emitted, returned and raised.
 *
 * Clocks and random numbers are replayed, but a library's pool of ids is not. So a value that differs is a finding only if it follows
 * a pattern over many runs, which chance does not: it counts, grows, goes round, or changes and then stays.
 */

import { EventEmitter } from "node:events";
import { types as is } from "node:util";

import { Declined, described } from "./errors.js";
import type { NewEvent } from "./events.js";
import { stringify } from "./exact.js";
import { type Place, placesOf } from "./stacks.js";

const [TEXT_CHARS_MAX, DEPTH_MAX, PERIOD_MAX, FRAMES_MAX] = [200, 100, 6, 10];
// A UUID, a ULID, an ObjectId and a Snowflake id. Those that are made in one millisecond may count up.
const ID = /[\da-f]{8}(?:-?[\da-f]{4}){3}-?[\da-f]{12}|(?<![\da-z])(?:[\da-z]{26}|[\da-f]{24}|[1-9]\d{17,18})(?![\da-z])/gi;
const NUMBER = /-?\d+(?:\.\d+)?/g;
const TOTAL_SIZE = "size";

/** Both texts continue the sentence "the step has …". */
export interface Difference {
  first: string;
  second: string;
  stack?: Place[];
}

/** An emit, or the end of the function. */
interface Action {
  text: string;
  /** Its plain values as texts, by their paths. */
  values: Map<string, string>;
  stack?: Place[];
}

/** What one run has done. It is taken at once, since a later run may change an object that this one has returned. */
export class Outcome {
  private constructor(readonly emits: Action[], readonly end: Action) {}

  static of({ events, result }: { events: NewEvent[]; result: unknown }, stacks: Place[][]): Outcome {
    const emits = events.map(({ type, key, data }, n) => action(`emitted ${type} of ${key} with ${shown(data)}`, { type, key, data }, stacks[n]));
    return new Outcome(emits, action(`returned ${shown(result)}`, { result }));
  }

  /** What it has emitted before is not committed, so that is left out. */
  static ofError(error: unknown): Outcome {
    const refusal = error instanceof Declined ? { status: error.status, data: error.data } : {};
    const stack = placesOf(error, FRAMES_MAX);
    return new Outcome([], action(`raised ${described(error)}`, { error: described(error), ...refusal }, stack.length > 0 ? stack : undefined));
  }

  get hasRaised(): boolean {
    return this.end.values.has(".error");
  }

  isLike(other: Outcome): boolean {
    const textOf = ({ emits, end }: Outcome) => JSON.stringify([...emits, end].map(({ values }) => [...values]));
    return textOf(this) === textOf(other);
  }
}

/** How the first two runs differ in a value that follows a pattern over all runs, if there is one. */
export function systematicDifference(outcomes: Outcome[]): Difference | undefined {
  const [first, second] = outcomes as [Outcome, Outcome];
  const count = first.hasRaised || second.hasRaised ? 0 : Math.max(first.emits.length, second.emits.length);
  const columns = Array.from({ length: count }, (_, n) => outcomes.map(({ emits }) => emits[n]));
  for (const actions of [...columns, outcomes.map(({ end }) => end)]) {
    const [one, other] = actions;
    const paths = new Set([...(one?.values.keys() ?? []), ...(other?.values.keys() ?? [])]);
    const path = [...paths].find((it) => followsPattern(actions.map((done) => done?.values.get(it))));
    if (path !== undefined) return { first: told(one, other, path), second: told(other, one, path), stack: other?.stack ?? one?.stack };
  }
}

/** `values` are those at one path in all runs. */
function followsPattern(values: (string | undefined)[]): boolean {
  if (values[0] === values[1]) return false;
  const numbers = values.map((value) => (value?.match(NUMBER) ?? []).map(Number));
  // A text may have a counter before or behind a random part.
  const places = (numbers[0] ?? []).flatMap((_, n) => [n, -1 - n]);
  const counts = places.some((n) => isMonotonic(numbers.map((it) => it.at(n) ?? NaN)));
  return counts || isMonotonic(values.map((value) => value?.length ?? 0)) || goesRound(values) || comesToRest(values);
}

function isMonotonic(numbers: number[]): boolean {
  const signs = numbers.slice(1).map((number, n) => Math.sign(number - (numbers[n] as number)));
  return signs.every((sign) => sign === 1) || signs.every((sign) => sign === -1);
}

function goesRound(values: unknown[]): boolean {
  const periods = Array.from({ length: PERIOD_MAX }, (_, n) => n + 1);
  return periods.some((period) => values.slice(period).every((value, n) => value === values[n]));
}

/** Whether no value comes back once it was left, and the later half is one value. So behaves a flag, or a list that runs empty. */
function comesToRest(values: unknown[]): boolean {
  const changes = values.filter((value, n) => n === 0 || value !== values[n - 1]);
  return new Set(changes).size === changes.length && new Set(values.slice(values.length / 2)).size === 1;
}

function action(text: string, content: object, stack?: Place[]): Action {
  const values = new Map<string, string>();
  try {
    addValues(content, "", values, []);
  } catch {
    // A result that cannot be written fails its step later, as it does outside a campaign.
  }
  // A list that grows by random ids shows no other pattern.
  return { text, values: values.set(TOTAL_SIZE, String(values.size)), stack };
}

function addValues(value: unknown, path: string, values: Map<string, string>, ancestors: object[]): void {
  if (typeof value !== "object" || value === null) {
    values.set(path, plainText(value));
  } else if (is.isUint8Array(value)) {
    values.set(path, plainText(Buffer.from(value).toString()));
  } else if (!ancestors.includes(value) && ancestors.length < DEPTH_MAX && !(value instanceof EventEmitter)) {
    for (const [name, member] of membersOf(value)) addValues(member, `${path}.${name}`, values, [...ancestors, value]);
  }
}

function plainText(value: unknown): string {
  if (typeof value === "function") return "a function";
  return typeof value === "string" ? value.replace(ID, "<id>") : String(value);
}

function membersOf(value: object): [name: string | number, member: unknown][] {
  if ("toJSON" in value && typeof value.toJSON === "function") return [["json", (value.toJSON as () => unknown)()]];
  return is.isMap(value) || is.isSet(value) ? [...[...value].entries()] : Object.entries(value);
}

function shown(value: unknown): string {
  try {
    return value === undefined ? "nothing" : stringify(value);
  } catch {
    return described(value);
  }
}

/** Where the beginnings of two long texts do not show the value that differs, that is named at the end. */
function told(done: Action | undefined, other: Action | undefined, path: string): string {
  if (!done) return "emitted nothing more";
  const fits = done.text.length <= TEXT_CHARS_MAX && done.text !== other?.text;
  const [value = "missing", otherValue = ""] = [done.values.get(path), other?.values.get(path)];
  const from = Math.max(0, value.split("").findIndex((letter, n) => letter !== otherValue[n]) - 20);
  const text = fits ? done.text : `${done.text.slice(0, TEXT_CHARS_MAX / 2)}…, where ${path.replace(/^\./, "").slice(-40)} is ${value.slice(from)}`;
  // A cut may leave half a character.
  return Buffer.from(text.slice(0, TEXT_CHARS_MAX)).toString();
}
