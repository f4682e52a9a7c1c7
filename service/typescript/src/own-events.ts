/**
 * The events of a completion as the log has them, so that an instance can fold them without a read.
 *
 * A fold may look at any field. So an event is left to its delivery wherever the bus may have changed it in a way that it does not tell:
 *
 * - It stores the values of a forgotten person as forgotten.
 * - It adds attributes to calls and timers, and to all that follows from an event from before a restore.
 */

import type { Event, NewEvent } from "./events.js";
import { type Numbers, parse, stringify } from "./exact.js";
import type { Produced } from "./frames.js";
import { CALL_REQUESTED } from "./ids.js";
import { REPEATS } from "./key-lifetime.js";
import type { Delivery } from "./lanes.js";

const TRACE = ["traceparent", "tracestate", "baggage"];
const MARKS_OF_RESTORE = [REPEATS, "dacapoownkeysrepeat"];
// The bus leaves out what does not fit into an event's attributes. A trace of this length always fits.
const TRACE_CHARS_MAX = 8192;

export function isPredictable(type: string, { event: cause, token }: Delivery, personal: readonly { type: string }[]): boolean {
  if (personal.some((rule) => rule.type === type) || type.startsWith("$") || type.startsWith(CALL_REQUESTED)) return false;
  // A restore gives the store a term of at least its own time in milliseconds.
  if (cause.time < token.term * 1000 || MARKS_OF_RESTORE.some((name) => cause.attributes?.[name])) return false;
  return traceOf(cause).join().length <= TRACE_CHARS_MAX;
}

/** The fields are in the bus's order. */
export function asStored(sent: NewEvent, { position, id, key, version, time }: Produced, cause: Event, source: string, numbers: Numbers): Event {
  const named = [...traceOf(cause), ...Object.entries(sent.attributes ?? {})].sort(([one], [other]) => (one < other ? -1 : 1));
  const [data, attributes] = [parse(stringify(sent.data ?? null), numbers), Object.fromEntries(named)];
  return { position, id, type: sent.type, key, version, correlation: cause.correlation, causation: cause.id, time, source, data, attributes };
}

function traceOf({ attributes = {} }: Event): [string, string][] {
  return Object.entries(attributes).filter(([name]) => TRACE.includes(name));
}
