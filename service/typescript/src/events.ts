/** Events before and after they enter the log. */

import { randomBytes } from "node:crypto";

import { type Numbers, asData } from "./exact.js";
import { unmarked } from "./large-numbers.js";

/** The data of each type of event, if you do not declare them. */
export type AnyEvents = Record<string, unknown>;

/** An event to publish. It enters the log once, however often it is published. */
export interface NewEvent<Type extends string = string, Data = unknown> {
  type: Type;
  key: string;
  data?: Data;
  /** If you leave it out, `publish` sets it, so that the same object can be published again. */
  id?: string;
  /** The version that its key must have now; 0 if the key must have no event. */
  expectation?: number;
  correlation?: string;
  causation?: string;
  attributes?: Record<string, string>;
}

/** An event in the log. */
export interface Event<Type extends string = string, Data = unknown> {
  readonly position: number;
  readonly id: string;
  readonly type: Type;
  readonly key: string;
  readonly version: number;
  readonly correlation: string;
  readonly causation?: string;
  /** In microseconds since 1970. */
  readonly time: number;
  readonly source: string;
  readonly data: Data;
  readonly attributes?: Readonly<Record<string, string>>;
}

/** A day in UTC, or a time with its zone. The groups have the day, the seconds, and the digits between milliseconds and microseconds. */
const OWN_TIME = /^((?:19|[2-9]\d)\d\d-\d\d-\d\d)(?:[T ](?:[01]\d|2[0-3]):\d\d(:\d\d(?:\.\d{1,3}(\d{0,3})\d*)?)?(?:Z|[+-]\d\d:\d\d))?$/i;

/** As microseconds, a smaller number is before 1974, and more likely meant as seconds or milliseconds. */
const MICROSECONDS_MIN = 1e14;

/** Like `event.time`, but by the event's own time if it was imported with one. It is never after `time`, nor before 1970. */
export function happened({ time, attributes }: Pick<Event, "time" | "attributes">): number {
  const own = ownTime(attributes?.time ?? "");
  return Number.isNaN(own) ? time : Math.max(0, Math.min(own, time));
}

/** Reads the attribute `time`, which may be any text. Returns `NaN` for a time that an import would refuse. */
function ownTime(text: string): number {
  if (/^\d+$/.test(text)) return Number(text) >= MICROSECONDS_MIN ? Number(text) : NaN;
  const [, day, seconds, digits = ""] = OWN_TIME.exec(text) ?? [];
  // `Date` takes the 30th of February for a day in March.
  if (day === undefined || new Date(day).getUTCDate() !== Number(day.slice(-2))) return NaN;
  const own = Date.parse(text) * 1000 + Number(digits.padEnd(3, "0"));
  // A time before 1970 must be written in full.
  return own >= 0 || seconds !== undefined ? own : NaN;
}

/** One of these types, with the data that `Events` declares for it. Nothing checks that at run time. */
export type EventOf<Events, Types extends keyof Events = keyof Events> = { [T in Types]: Event<T & string, Events[T]> }[Types];
export type NewEventOf<Events> = { [T in keyof Events]: NewEvent<T & string, Events[T]> }[keyof Events];

/** Where an event is in the log, durably, and whether it was there before. */
export interface Receipt {
  readonly position: number;
  readonly version: number;
  readonly isDuplicate: boolean;
}

/** Events of a key, oldest first, and the key's version: what to expect when writing to it. */
export interface History<E = Event> {
  readonly events: E[];
  readonly version: number;
}

/** What tells an event from all events of another log. It has no data, which might be personal. */
export type Mark = [position: number, version: number, time: number, key: string, id: string];

export function markOf({ position, version, time, key, id }: Event): Mark {
  return [position, version, time, key, id];
}

export const NAME_RULE = "use 1 to 256 bytes without control characters";

/** Whether a bus takes it as a type, a key or an id. */
export function isName(name: unknown): boolean {
  return typeof name === "string" && /^[^\p{Cc}\p{Cs}]+$/u.test(name) && Buffer.byteLength(name) <= 256;
}

/** One name is not taken for its letters. */
export function listed(names: string | Iterable<string> = []): string[] {
  return typeof names === "string" ? [names] : [...names];
}

/** A unique id. It begins with the time, which makes it cheaper to store than a random one. */
export function newId(): string {
  return `${(Date.now() * 1000).toString(16).padStart(14, "0")}-${randomBytes(8).toString("hex")}`;
}

/** An event with its numbers as they are to be read. The status of a call is no amount, so it stays a `number`. */
export function withNumbers(event: Event, numbers: Numbers): Event {
  if (numbers === "native") return unmarked(event);
  const [data, { status, body }] = [asData(event.data, numbers), (event.data ?? {}) as { status?: unknown; body?: unknown }];
  // The bus knows the answer to a call by the same signs.
  const isOutcome = event.causation && event.source.includes(".") && typeof status === "number" && typeof body === "string";
  return { ...event, data: isOutcome ? { ...(data as object), status } : data };
}
