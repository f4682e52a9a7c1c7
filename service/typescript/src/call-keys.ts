/**
 * The default `Idempotency-Key` of a call. It names the call, whatever else its step emits.
 * docs/FORMATS.md has the formula.
 *
 * It is written into an attribute, so the data stays as the handler gave it. But it would confirm a guess at a personal value in the
 * path. So in a log with personal fields it is written into the request, and is forgotten with that.
 */

import type { Requested } from "./calls.js";
import type { Event, NewEvent } from "./events.js";
import { CALL_REQUESTED, FACT, digest, markVersion, versionIn } from "./ids.js";
import { lineageOf } from "./lineages.js";

/** The attribute that counts the earlier calls of the step that agree with this one. */
export const PLACE = "dacapoplace";

/** Whether it is a call without a key of its own. */
function needsKey({ type, data }: NewEvent): boolean {
  const request = type.startsWith(CALL_REQUESTED) ? (data as Partial<Requested> | null)?.call?.request : undefined;
  return typeof request?.method === "string" && typeof request.path === "string" && !request.idempotency_key;
}

/** A step's events, with a key for each call that needs one. `cause` is the handled event, or the correlation of a request. */
export function withCallKeys(cause: Event | string, events: NewEvent[], inRequest: boolean, keyedFact?: string): NewEvent[] {
  const places = new Map<string, number>();
  return events.map((event): NewEvent => {
    if (!needsKey(event)) return event;
    const { call, answer } = event.data as Requested;
    const name = ["call", event.type, ...causeAndSubject(cause, event.key, keyedFact), call.request.method, call.request.path];
    const place = places.get(name.join("\n")) ?? 0;
    places.set(name.join("\n"), place + 1);
    const [key, attributes] = [digest([...name, place]), { ...event.attributes, [PLACE]: String(place) }];
    if (!inRequest) return { ...event, attributes: { ...attributes, [FACT]: key } };
    return { ...event, attributes, data: { call: { ...call, request: { ...call.request, idempotency_key: key } }, answer } };
  });
}

function causeAndSubject(cause: Event | string, key: string, keyedFact?: string): [string, string] {
  if (typeof cause === "string") return [cause, key];
  const fact = cause.attributes?.[FACT];
  if (fact === undefined) return [lineageOf(cause) ?? cause.id, key];
  return [keyedFact ?? fact, inAnyVersion(key, cause)];
}

/** A call's key, with marks for what differs between the versions of its cause. The keys of one step stay apart. */
function inAnyVersion(key: string, cause: Event): string {
  const marked = key === cause.key || versionIn(cause.key) ? key.replaceAll(cause.key, "\n") : key;
  return markVersion(marked, cause.type);
}
