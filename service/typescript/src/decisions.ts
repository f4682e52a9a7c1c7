/**
 * Steps that no event has caused.
 *
 * The first event of a decision has an id that is made of the decision's. An id enters the log once, so of all copies of a request
 * one takes effect, and the others find its events. A refusal writes an answer under that id.
 *
 * A repeat must not run the function, and only the bus knows what other instances have decided. So a caller's id is looked up first.
 *
 * A result is kept in an answer at the end of the batch. The other events are the same with and without it, so releases that keep
 * results and releases that do not can serve copies of one request. A decision without events has its answer under the first id.
 *
 * An instance that stops refuses new decisions, and finishes the open ones. Without a bus it waits only for those that it has sent.
 */

import { setMaxListeners } from "node:events";

import { withCallKeys } from "./call-keys.js";
import type { Decided } from "./decided.js";
import type { Decision } from "./definition.js";
import { Declined, Inconsistent, Unanswered } from "./errors.js";
import { type Event, type NewEvent, type Receipt, newId } from "./events.js";
import { asData, keepingNumbers, parse, stringify } from "./exact.js";
import type { Guards } from "./guards.js";
import { digest, spareName, stepName } from "./ids.js";
import type { Instance } from "./instance.js";
import { checkWrittenKey } from "./invalid-keys.js";
import { withLineages } from "./lineages.js";
import type { Reads } from "./reads.js";
import type { Recorded } from "./recorded.js";
import { OpenStep } from "./step.js";
import { Turn } from "./turns.js";
import { unlessAborted } from "./waiting.js";

const REQUEST_ANSWERED = "RequestAnswered";
// The route of a decision whose request is not on record.
const UNRECORDED = "decision";

/** The names of a request without a body or a caller, as an instance in Rust derives them. */
export class RequestNames {
  readonly correlation: string;
  readonly key: string;

  constructor(service: string, private readonly route: string, private readonly id: string) {
    this.correlation = `${service}-${digest(["request", service, 1, route, 0, id])}`;
    this.key = `request-${this.correlation}`;
  }

  /** The event that keeps its answer. Only one that `expires` may have a digest of secrets. */
  answer<State>({ read, events }: OpenStep<State>, status = 200, body: unknown = null, record?: Recorded, expires = false): NewEvent {
    const request = { method: "POST", route: this.route, key: this.id, read: read.size > 0 ? read : undefined, emitted: events.length };
    const hash = record?.hash ?? digest(["content", 1, this.route, 0, ""]);
    const text = stringify(body);
    const named = record?.secretFields(text) ?? [];
    const secretFields = named.length > 0 ? named : undefined;
    const secretHash = expires && record && (record.hasSecret || secretFields) ? record.secretHash(this.key) : undefined;
    const data = { hash, secret_hash: secretHash, status, body: text, request: { ...request, ...record?.fields, secret_fields: secretFields } };
    return { type: REQUEST_ANSWERED, key: this.key, data, id: newId(), expectation: 0 };
  }
}

/** The first request under this id has expired. `data` has its `first_status`, and whether it `took_effect`. */
export class Expired extends Declined {}

/** What any request gets under the id of one that has expired, since the two cannot be compared any more. */
function expired(firstStatus: number, tookEffect: boolean): Declined {
  const first = `that got ${firstStatus} and ${tookEffect ? "took effect" : "had no effect"}`;
  const message = `this idempotency key belongs to a request that has expired; ${first}, and this one has none; use a new key for a new request`;
  return new Expired(message, { data: { first_status: firstStatus, took_effect: tookEffect }, status: 409 });
}

/** A step rests on a former log or on forgotten values, so it is not sent again. An earlier attempt may have taken effect. */
export class Outdated extends Error {}

/** What a call of `decide` asks for. One that keeps its result has an id. */
export interface Terms {
  readonly id?: string;
  /** The caller has given no id, so this is no repeat. */
  readonly isIdDrawn: boolean;
  readonly keepsResult: boolean;
  readonly record?: Recorded;
  readonly trace?: Record<string, string>;
}

/** The data of a `RequestAnswered`. */
interface Answered {
  hash: string;
  secret_hash?: string;
  status: unknown;
  body: string;
  request: { route: string };
}

/** A call of `decide` that has not returned. */
interface OpenDecision {
  mayBeInLog: boolean;
  /** The keys whose states it still waits for. */
  readonly awaited: Set<string>;
}

/** One call of `decide`. `name` is how the ids of its events begin. */
interface Asked extends Terms {
  readonly signal: AbortSignal;
  readonly call: OpenDecision;
  name: string;
  wasSent: boolean;
}

export class Decisions<State> {
  readonly open = new Map<OpenDecision, Promise<unknown>>();

  constructor(readonly instance: Instance<State>) {}

  decide(decision: Decision<State>, terms: Terms): Promise<Decided> {
    const [{ instance }, call] = [this, { mayBeInLog: false, awaited: new Set<string>() }];
    if (instance.refusesDecisions) throw new Unanswered(`${instance.source} is stopping, so it has not made this decision; repeat the request`);
    const deciding = instance.inTime((signal) => this.once(decision, terms, call, signal), call.awaited);
    this.open.set(call, deciding);
    return deciding.finally(() => this.open.delete(call));
  }

  turn(): Turn<State> {
    return new Turn(this.instance.turnsOfDecisions, this.instance.states, this.instance, this.instance.turns);
  }

  step(reads: Reads<State>, signal: AbortSignal): OpenStep<State> {
    signal.throwIfAborted();
    // A step may read any number of keys at once.
    setMaxListeners(0, signal);
    return new OpenStep(this.instance.definition, signal, {
      one: (key) => unlessAborted(signal, reads.current(key)),
      together: (keys) => unlessAborted(signal, reads.together(keys, signal)),
      reads,
    });
  }

  async commit({ events, guards }: { events: NewEvent[]; guards: Guards }, signal: AbortSignal): Promise<Receipt[]> {
    const { era } = this.instance;
    const check = () => {
      if (era !== this.instance.era) throw new Outdated();
    };
    const receipts = await this.instance.publish(events, guards, signal, check);
    events.forEach(({ key, type }, n) => this.instance.states.moved(key, receipts[n]?.version ?? 0, type));
    return receipts;
  }

  private async once(decision: Decision<State>, terms: Terms, call: OpenDecision, signal: AbortSignal): Promise<Decided> {
    // How a record is written depends on what the bus says at the start of a connection.
    if (terms.isIdDrawn) await unlessAborted(signal, this.instance.link.usable());
    for (const asked = { ...terms, call, signal, name: stepName(this.instance.source, terms.id ?? newId()), wasSent: false }; ; asked.wasSent = true) {
      const first = asked.wasSent || !asked.isIdDrawn ? await this.lookUp(asked) : undefined;
      const { name } = asked;
      if (first) return this.outcome(asked, first);
      const made = await this.turn().during((turn) => this.make(decision, asked, turn)).catch(async (error: unknown) => {
        // Another copy may have been quicker, and this one has failed at its ids or at what it did.
        if (!(await this.lookUp(asked)) && asked.name === name) throw error;
      });
      if (made instanceof Declined) throw made;
      if (made) return made;
    }
  }

  /** Nothing if the log must be asked again whether the decision was made. */
  private async make(decision: Decision<State>, asked: Asked, turn: Turn<State>): Promise<Decided | Declined | undefined> {
    let declined: Declined | undefined;
    const run = async (reads: Reads<State>) => {
      const step = this.step(reads, asked.signal);
      declined = undefined;
      await step.take(decision).catch((error: unknown) => {
        if (!(error instanceof Declined)) throw error;
        [declined, step.events] = [error, []];
      });
      if (asked.keepsResult) {
        // The result may hold values that were read without a guard, so a forgetting makes the step run again.
        [step.result, step.hasSeenStates] = [keepingNumbers(step.result), true];
      } else if (step.events.length === 0 && !(asked.id && declined)) {
        // Nothing is committed, so nothing is guarded.
        step.read.clear();
      }
      return step;
    };
    for (;;) {
      const step = await turn.step(run, asked.signal, asked.call.awaited);
      try {
        if (step.events.length > 0 || asked.keepsResult || (asked.id && declined)) return await this.write(step, declined, asked);
        // It may have found nothing to do because another copy has done it.
        if (await this.lookUp(asked)) return undefined;
        return declined ?? { hasResult: false, receipts: [], position: 0, isRepeat: false };
      } catch (error) {
        if (error instanceof Outdated) return undefined;
        if (!(error instanceof Inconsistent)) throw error;
      }
    }
  }

  private async write(step: OpenStep<State>, declined: Declined | undefined, asked: Asked): Promise<Decided | Declined | undefined> {
    const [{ source, hasPersonalFields: isPersonal }, { id, name, record, trace }] = [this.instance, asked];
    const [names, { events, guards }] = [new RequestNames(source, UNRECORDED, id ?? name), step.demands(name, this.instance.states.countedTypes())];
    for (const { key } of events) checkWrittenKey(key);
    let batch = withLineages(source, names.correlation, withCallKeys(names.correlation, events, isPersonal), { isPersonal });
    if (declined || asked.keepsResult) {
      const body = declined ? { error: declined.message, data: declined.data } : step.result;
      const answer = names.answer(step, declined?.status ?? record?.status, body, record, this.instance.hasAnnexes);
      batch = [...batch, { ...answer, id: `${name}/${events.length > 0 ? "answer" : 0}`, expectation: undefined }];
    }
    if (trace) batch = batch.map((event) => ({ ...event, attributes: { ...event.attributes, ...trace } }));
    asked.call.mayBeInLog = true;
    const receipts = await this.commit({ events: batch, guards }, asked.signal);
    // The first copy may have had more events, or values that are forgotten by now.
    if (id && receipts[0]?.isDuplicate) return undefined;
    if (declined) return declined;
    const commit = { receipts: receipts.slice(0, events.length), position: receipts.at(-1)?.position ?? 0, isRepeat: false };
    return asked.keepsResult ? { ...commit, hasResult: true, result: this.read(stringify(step.result)) } : { ...commit, hasResult: false };
  }

  /** The first event of a decision, if it was made. It also finds out the decision's name. */
  private async lookUp(asked: Asked): Promise<Event | undefined> {
    if (!asked.id) return asked.wasSent ? this.event(asked, 0) : undefined;
    const service = this.instance.source;
    asked.name = stepName(service, asked.id);
    const first = await this.event(asked, 0);
    if (!first || (!first.causation && first.source === service)) return first;
    asked.name = spareName(service, "decided", asked.id);
    return this.event(asked, 0);
  }

  /** What a repeat gets. */
  private async outcome(asked: Asked, first: Event): Promise<Decided> {
    if (first.type === REQUEST_ANSWERED) return this.asAnswered(first, [], asked);
    const events = [first];
    for (let event; (event = await this.event(asked, events.length)); ) events.push(event);
    const receipts = events.map(({ position, version }) => ({ position, version, isDuplicate: true }));
    const answer = asked.keepsResult && (await this.event(asked, "answer"));
    if (answer) return this.asAnswered(answer, receipts, asked);
    return { hasResult: false, receipts, position: (events.at(-1) ?? first).position, isRepeat: true };
  }

  private asAnswered(answer: Event, receipts: Receipt[], { record }: Terms): Decided {
    const [{ hash, secret_hash: secretHash, status, body, request }, isForgotten] = [answer.data as Answered, Boolean(answer.attributes?.forgotten)];
    const hasLostSecret = isForgotten && secretHash !== undefined;
    if (record && (answer.attributes?.dacapoannex || hasLostSecret)) throw expired(Number(status), receipts.length > 0);
    const isSame = hash === record?.hash && (secretHash === undefined || secretHash === record.secretHash(answer.key));
    if (record && !isForgotten && request.route !== UNRECORDED && !isSame) {
      throw new Declined("this idempotency key was used with another request; use a new one for each different request", { status: 422 });
    }
    if (Number(status) >= 400) {
      const said = (isForgotten ? { error: body } : this.read(body)) as { error: string; data?: unknown };
      throw new Declined(said.error, { data: said.data, status: Number(status) });
    }
    const commit = { receipts, position: answer.position, isRepeat: true };
    return isForgotten ? { ...commit, hasResult: false } : { ...commit, hasResult: true, result: this.read(body) };
  }

  private read(body: string): unknown {
    const { numbers } = this.instance.settings;
    return asData(parse(body, numbers), numbers);
  }

  private event({ name, signal }: Asked, ordinal: number | "answer"): Promise<Event | undefined> {
    return this.instance.event(`${name}/${ordinal}`, signal);
  }
}
