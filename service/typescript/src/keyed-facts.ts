/**
 * The keyed fact of a public event names it by its key, so one customer fewer in its step does not change the keys of its calls.
 * Only places pair the versions that different services emit, so those count by their facts. docs/FORMATS.md has the formula.
 */

import type { Event, NewEvent } from "./events.js";
import { CALL_REQUESTED, digest, markVersion, versionIn, withoutVersion } from "./ids.js";
import { parentOf } from "./lineages.js";

/** The keyed fact, `/`, and the number of versions that share it. */
const KEYED_FACT = "dacapokeyedfact";

/** The keyed fact of an event, if it counts for a service that takes these types. */
export function keyedFactOf(event: Event, taken: () => string[]): string | undefined {
  const [name, versions] = event.attributes?.[KEYED_FACT]?.split("/") ?? [];
  if (versions === undefined) return undefined;
  const stream = withoutVersion(event.type);
  if (versions === "1" && taken().some((other) => other !== event.type && versionIn(other) && withoutVersion(other) === stream)) return undefined;
  return name;
}

/** What a handler has emitted, with keyed facts for the public events. */
export function withKeyedFacts(service: string, handled: Event, events: NewEvent[]): NewEvent[] {
  if (versionIn(service)) return events;
  const values = new Map<NewEvent, string>();
  for (const [stream, facts] of factsByStream(events)) {
    const first = facts.findIndex((versions) => versions.some((event) => !isOnKeyOf(handled, event)));
    if (first < 0) continue;
    const places = new Map<string, number>();
    for (const versions of facts.slice(first)) {
      const earliest = versions.reduce((one, other) => (isLater(one.type, other.type) ? other : one));
      const subject = markVersion(earliest.key, earliest.type);
      const place = places.get(subject) ?? 0;
      places.set(subject, place + 1);
      const name = digest(["keyed", service, stream, parentOf(handled), subject, place]);
      for (const event of versions) values.set(event, `${name}/${String(versions.length)}`);
    }
  }
  return events.map((event) => {
    const value = values.get(event);
    return value ? { ...event, attributes: { ...event.attributes, [KEYED_FACT]: value } } : event;
  });
}

/** For each type without its version, and each place, the versions that stand there. */
function factsByStream(events: NewEvent[]): Map<string, NewEvent[][]> {
  const streams = new Map<string, NewEvent[][]>();
  const places = new Map<string, number>();
  for (const event of events) {
    if (!versionIn(event.type) || event.type.startsWith(CALL_REQUESTED)) continue;
    const [stream, place] = [withoutVersion(event.type), places.get(event.type) ?? 0];
    const facts = streams.get(stream) ?? [];
    (facts[place] ??= []).push(event);
    streams.set(stream, facts);
    places.set(event.type, place + 1);
  }
  return streams;
}

/** Whether the key is that of the handled event, alone or behind the version, as `orders.v1/cart-7` is for `cart-7`. */
function isOnKeyOf(handled: Event, event: NewEvent): boolean {
  return event.key === handled.key || /\t.(.*)/s.exec(markVersion(event.key, event.type))?.[1] === handled.key;
}

/** Orders the versions of one type, with `v10` after `v9`. */
function isLater(one: string, other: string): boolean {
  return one.length === other.length ? one > other : one.length > other.length;
}
