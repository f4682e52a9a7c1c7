/** Whether a call of `decide` repeats the one that has used its id, and what it then gets. */

import { Declined, Refused } from "./errors.js";
import type { Event } from "./events.js";
import { type Header, KeptRefusal, type KeptResponse } from "./kept-responses.js";
import { isNested } from "./limits.js";
import type { Digests, Recorded } from "./recorded.js";

/** The route of a decision whose request is not on record. */
export const UNRECORDED = "decision";

const OTHER_REQUEST = "this idempotency key was used with another request; use a new one for each different request";
const CHECK_FIRST = "if the earlier request was yours, it may have taken effect, so check its outcome before you send it again";
const OTHER_USER = `this Idempotency-Key was used with other credentials, so this request has no effect; ${CHECK_FIRST}`;
const OTHER_DECISION = `this idempotency key was used with another request or decision, so this one has no effect; ${CHECK_FIRST}`;

/** The data of a `RequestAnswered`. */
export interface Answer extends Digests {
  status: unknown;
  body: string;
  body_encoding?: KeptResponse["encoding"];
  headers?: Header[];
  /** It tells a refusal that has headers from a response that the decision has set. */
  raised?: true;
  request: { method: string; route: string; time?: unknown };
}

/** The first request under this id has expired. `data` has its `first_status`, and whether it `took_effect`. */
export class Expired extends Declined {}

/** Clients choose the ids of requests, and the program those of its other decisions. So one kind never repeats the other. */
export function checkUseOfId({ id, record }: { id?: string; record?: Recorded }, answer?: Event): void {
  const first = (answer?.data as Answer | undefined)?.request;
  const wasOfRequest = first !== undefined && first.route !== UNRECORDED;
  if (record && !wasOfRequest) throw new Declined(OTHER_DECISION, { status: 422 });
  if (record || !wasOfRequest) return;
  const collision = `the id ${JSON.stringify(id)} collides with the idempotency key of a request to ${first.method} ${first.route}, so this decision is not made`;
  throw new Refused("id_collision", `${collision}; give it an id that no client sends, or the same \`request\``);
}

/** The response of the first call. Throws if that was refused, or if this one is no repeat of it. */
export function repeatedResponse(answer: Event, tookEffect: boolean, record: Recorded | undefined, read: (body: string) => unknown): KeptResponse {
  const first = answer.data as Answer;
  const [status, isForgotten] = [Number(first.status), Boolean(answer.attributes?.forgotten)];
  if (record) checkRequest(record, answer, tookEffect);
  const mayBeRefusal = status >= 400 && !tookEffect && (first.raised || !first.headers);
  if (isForgotten) {
    if (mayBeRefusal) throw new KeptRefusal({ message: first.body, data: undefined, status }, undefined, true);
    return { status, body: '{"forgotten":true}', isForgotten };
  }
  // A bus that keeps no headers leaves only the body to tell the two apart.
  const said = mayBeRefusal ? read(first.body) : undefined;
  if (isBodyOfRefusal(said)) throw new KeptRefusal({ message: said.error, data: said.data, status }, first.headers, true);
  return { status, body: first.body, encoding: first.body_encoding, headers: first.headers };
}

function checkRequest(record: Recorded, { key, data, attributes }: Event, tookEffect: boolean): void {
  const first = data as Answer;
  const hasLostDigest = attributes?.forgotten && (first.secret_hash !== undefined || first.user_hash !== undefined);
  if (attributes?.dacapoannex || hasLostDigest) throw expired(Number(first.status), tookEffect);
  if (!record.hasUserOf(first, key)) throw new Declined(OTHER_USER, { status: 422 });
  const isSameRoute = first.request.method === record.fields.method && first.request.route === record.fields.route;
  const isSame = attributes?.forgotten ? isSameRoute : record.hasContentOf(first, key);
  if (!isSame) throw new Declined(OTHER_REQUEST, { status: 422 });
}

/** What any request gets under the id of one that has expired, since the two cannot be compared any more. */
function expired(firstStatus: number, tookEffect: boolean): Declined {
  const first = `that got ${firstStatus} and ${tookEffect ? "took effect" : "had no effect"}`;
  const message = `this idempotency key belongs to a request that has expired; ${first}, and this one has none; use a new key for a new request`;
  return new Expired(message, { data: { first_status: firstStatus, took_effect: tookEffect }, status: 409 });
}

function isBodyOfRefusal(body: unknown): body is { error: string; data?: unknown } {
  return isNested(body) && typeof body.error === "string" && Object.keys(body).every((name) => name === "error" || name === "data");
}
