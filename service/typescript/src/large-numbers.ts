/**
 * A `number` that a step emits comes back as a `number`, although digits beyond 2 ** 53 are otherwise read as a `bigint`.
 *
 * - An event keeps its digits, since other languages may read them as an integer. An attribute says that they were `number`s.
 * - No attribute can say that beside a `bigint`, or of a value that comes back in another event or as a result: a timer's data, or
 *   a call's `about`. Such a `number` is written with `.0`.
 */

import { Decimal, isLarge, keepingNumbers, snapshot } from "./exact.js";

const DOUBLES = "dacapodoubles";

interface Carried {
  data?: unknown;
  attributes?: Record<string, string>;
}

/** A copy of an emitted event's data, with the attribute if it needs one. */
export function marked(data: unknown): Carried {
  let [hasLarge, hasExact] = [false, false];
  const kept = keepingNumbers(data, (value) => {
    hasLarge ||= isLarge(value);
    hasExact ||= (typeof value === "bigint" || value instanceof Decimal) && isLarge(Number(value.toString()));
  });
  return hasLarge && !hasExact ? { data: snapshot(data), attributes: { [DOUBLES]: "1" } } : { data: kept };
}

/** An event with the `number`s that its step has emitted. */
export function unmarked<Event extends Carried>(event: Event): Event {
  return event.attributes?.[DOUBLES] ? { ...event, data: withoutBigints(event.data) } : event;
}

function withoutBigints(value: unknown): unknown {
  if (typeof value === "bigint") return Number(value);
  if (Array.isArray(value)) return value.map(withoutBigints);
  if (typeof value !== "object" || value === null || value instanceof Decimal) return value;
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, withoutBigints(member)]));
}
