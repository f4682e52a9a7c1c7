/** What every bus refuses, however it is set up. A `Fixture` refuses the same, with the same reasons. */

import type { Rule } from "./definition.js";
import { Refused } from "./errors.js";
import { type Event, NAME_RULE, type NewEvent, isName } from "./events.js";
import { Decimal, snapshot, stringify } from "./exact.js";
import { MESSAGE_BYTES_MAX } from "./frames.js";
import { CANCELLED, SET, type SetTimer } from "./schedule.js";

const DATA_BYTES_MAX = 1 << 20;
export const DATA_DEPTH_MAX = 100;
const ATTRIBUTE_BYTES_MAX = 64 << 10;
/** These attributes do not count towards that limit, and have one of their own. */
const UNCOUNTED = new Set(["datacontenttype", "time", "traceparent"]);
const UNCOUNTED_BYTES_MAX = 1024;
// Of events, and of guards.
const BATCH_MAX = 1024;
const TYPES_PER_KEY_MAX = 64;
const PERSONS_OF_EVENT_MAX = 1000;

const FIELDS = "causationid|correlationid|data|expectedversion|id|keyversion|partitionkey|recordedtime|sequence|source|specversion|type";
const ATTRIBUTE = new RegExp(`^(?!(?:${FIELDS})$)[a-z0-9]{1,256}$`);

/** Whether it is an object or an array of JSON. */
export function isNested(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !(value instanceof Decimal);
}

/** Its bytes as JSON. Throws if it has half a character, or a number beyond all floats. */
export function sizeOf(data: unknown): number {
  const text = stringify(data);
  JSON.parse(text, (name, value: unknown) => {
    const hasHalf = [name, value].some((it) => typeof it === "string" && /\p{Cs}/u.test(it));
    if (hasHalf || value === Infinity || value === -Infinity) {
      throw new Refused("data_too_deep", "data has half a character, or too large a number; correct it");
    }
  });
  return Buffer.byteLength(text);
}

export function depthOf(data: unknown): number {
  let depth = 0;
  for (let level = [data].filter(isNested); level.length > 0; depth++) level = level.flatMap((it) => Object.values(it)).filter(isNested);
  return depth;
}

export function checkName(name: string): void {
  if (!isName(name)) throw new TypeError(`a bus would refuse "${name}" as a type or key, or as an id; ${NAME_RULE}`);
}

export function checkBatch(events: readonly NewEvent[], guards: number): void {
  if (Math.max(events.length, guards) > BATCH_MAX) {
    throw new Refused("batch_too_large", `a step has ${events.length} events and ${guards} guards, the limit of each is ${BATCH_MAX}; split it`);
  }
  if (Buffer.byteLength(stringify(events)) > MESSAGE_BYTES_MAX) {
    throw new Refused("too_large", "a message has more than 4 MiB; send fewer or smaller events at once");
  }
}

/** Checks events that are to follow a log with these personal fields. */
export function checkEvents(events: readonly NewEvent[], log: readonly Event[], personal: readonly Rule[]): void {
  const typesByKey = new Map<string, Set<string>>();
  for (const { type, key, id, correlation, causation, attributes, data: given } of events) {
    for (const name of [type, key, ...[id, correlation, causation].filter((it) => it !== undefined)]) checkName(name);
    if (key.startsWith("$") || id?.startsWith("$") || (type.startsWith("$") && type !== SET && type !== CANCELLED)) {
      throw new Refused("reserved", `${type} on ${key} has a name that begins with \`$\`, which is reserved for the bus; choose another`);
    }
    const types = typesByKey.get(key) ?? new Set(log.filter((it) => it.key === key).map((it) => it.type));
    if (!types.has(type) && types.size >= TYPES_PER_KEY_MAX && type !== CANCELLED) {
      throw new Refused("too_many_types", `the key ${key} has ${TYPES_PER_KEY_MAX} types of events, which is the limit; use another key`);
    }
    typesByKey.set(key, types.add(type));
    const data = snapshot(given);
    checkData(type, data);
    checkAttributes(attributes ?? {});
    const held = type === SET ? (data as SetTimer) : { type, data };
    for (const rule of personal) if (rule.type === held.type) checkPersons(rule, held.data);
  }
}

export function checkData(type: string, data: unknown): void {
  const size = sizeOf(data);
  if (size > DATA_BYTES_MAX) {
    throw new Refused("data_too_large", `the data of ${type} has ${size} bytes, the limit is ${DATA_BYTES_MAX}; store it elsewhere`);
  }
  if (depthOf(data) > DATA_DEPTH_MAX) throw new Refused("data_too_deep", `the data of ${type} has more than ${DATA_DEPTH_MAX} levels; flatten it`);
}

function checkAttributes(attributes: Record<string, string>): void {
  for (const [name, text] of Object.entries(attributes)) {
    if (!ATTRIBUTE.test(name) || typeof text !== "string" || /\p{Cc}/u.test(text)) {
      throw new Refused("malformed", `"${name}" cannot be an attribute, or has no plain text; put it into the data`);
    }
    if (UNCOUNTED.has(name) && Buffer.byteLength(text) > UNCOUNTED_BYTES_MAX) {
      throw new Refused("malformed", `the attribute ${name} has more than ${UNCOUNTED_BYTES_MAX} bytes; shorten it`);
    }
  }
  const counted = Object.entries(attributes).filter(([name]) => !UNCOUNTED.has(name));
  if (Buffer.byteLength(counted.flat().join("")) > ATTRIBUTE_BYTES_MAX) {
    throw new Refused("malformed", `the attributes of an event have more than ${ATTRIBUTE_BYTES_MAX} bytes; put some into the data`);
  }
}

function checkPersons({ type, fields, about }: Rule, data: unknown): void {
  if (!about || fields.every((field) => valuesAt(data, field.split(".")).length === 0)) return;
  const ids = valuesAt(data, about.split(".")).map((it) => (isNested(it) ? it.id : it));
  const isId = (id: unknown) => id === "" || isName(id) || typeof id === "number" || typeof id === "bigint" || id instanceof Decimal;
  if (ids.length > PERSONS_OF_EVENT_MAX || !ids.every(isId)) {
    throw new Refused("data_too_deep", `the field ${about} of ${type} names no person; give a text, a number, or an object with an id`);
  }
}

/** The values at the end of a path, which may lead through lists. */
function valuesAt(data: unknown, path: string[]): unknown[] {
  if (Array.isArray(data)) return data.flatMap((item) => valuesAt(item, path));
  const [first, ...rest] = path;
  if (first === undefined) return data === undefined || data === null ? [] : [data];
  return isNested(data) ? valuesAt(data[first], rest) : [];
}
