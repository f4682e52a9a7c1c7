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
import { type KeptResponse, PendingResponse, responseOfRefusal } from "./kept-responses.js";
import { checkData } from "./limits.js";
import { withLineages } from "./lineages.js";
import type { Reads } from "./reads.js";
import type { Recorded } from "./recorded.js";
import { type Answer, UNRECORDED, checkUseOfId, repeatedResponse } from "./repeats.js";
import { OpenStep } from "./step.js";
import { Turn } from "./turns.js";
import { unlessAborted } from "./waiting.js";

const REQUEST_ANSWERED = "RequestAnswered";
const NO_RESPONSE: KeptResponse = { status: 200, body: "null" };
// With a shorter body, a record is far from the limit of an event.
const CHECKED_FROM_LENGTH = 64 << 10;

/** The names of a request without a body or a caller, as an instance in Rust derives them. */
export class RequestNames {
  readonly correlation: string;
  readonly key: string;

  constructor(service: string, private readonly route: string, private readonly id: string) {
    this.correlation = `${service}-${digest(["request", service, 1, route, 0, id])}`;
    this.key = `request-${this.correlation}`;
  }

  /** The event that keeps its answer. */
  answer<State>({ read, events }: OpenStep<State>, response = NO_RESPONSE, record?: Recorded): NewEvent & { data: Answer } {
    const { status, body, encoding, headers, isRefusal } = response;
    const request = { method: "POST", route: this.route, key: this.id, read: read.size > 0 ? read : undefined, emitted: events.length };
    const secretFields = record?.secretFields(headers ? `${body} ${headers.map(([name]) => name).join(" ")}` : body) ?? [];
    const data = {
      ...(record?.digests(this.key, secretFields.length > 0) ?? { hash: digest(["content", 1, this.route, 0, ""]) }),
      headers,
      raised: headers && isRefusal,
      status,
      body,
      body_encoding: encoding,
      request: { ...request, ...record?.fields, secret_fields: secretFields.length > 0 ? secretFields : undefined },
    };
    return { type: REQUEST_ANSWERED, key: this.key, data, id: newId(), expectation: 0 };
  }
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
  private hasAskedForUpgrade = false;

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

  async commit({ events, guards }: { events: NewEvent[]; guards: Guards }, signal: AbortSignal, noteAttempt?: () => void): Promise<Receipt[]> {
    const { era } = this.instance;
    const check = () => {
      if (era !== this.instance.era) throw new Outdated();
      noteAttempt?.();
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
        [step.result, step.hasSeenStates] = [declined ? null : responseOf(step.result, asked.record), true];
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
    const response = declined ? responseOfRefusal(declined) : asked.keepsResult ? (step.result as KeptResponse) : undefined;
    const answer = response && names.answer(step, response, record);
    const ordinal = events.length > 0 ? "answer" : 0;
    if (answer) batch = [...batch, { ...answer, data: this.storable(answer.data), id: `${name}/${ordinal}`, expectation: undefined }];
    if (trace) batch = batch.map((event) => ({ ...event, attributes: { ...event.attributes, ...trace } }));
    asked.call.mayBeInLog = true;
    let attempts = 0;
    const receipts = await this.commit({ events: batch, guards }, asked.signal, () => attempts++);
    if (id && receipts[0]?.isDuplicate) {
      // If only the receipts were lost, an adapter still has the work to do that follows a commit.
      const isOwn = attempts > 1 && record?.isOfAdapter && answer && isSameAnswer(answer.data, await this.event(asked, ordinal));
      // The first copy may have had more events, or values that are forgotten by now.
      if (!isOwn) return undefined;
    }
    if (declined) return declined;
    return this.decided({ receipts: receipts.slice(0, events.length), position: receipts.at(-1)?.position ?? 0, isRepeat: false }, response, asked);
  }

  /** An answer without the members that this bus would keep for ever. Throws if it is too large. */
  private storable(answer: Answer): Answer {
    const { annexVersion, settings } = this.instance;
    if (answer.body.length >= CHECKED_FROM_LENGTH) checkData("the kept response", answer);
    if (annexVersion >= 2) return answer;
    const { secret_hash, sent_hash, user_hash, headers, raised: _, ...rest } = answer;
    if ((sent_hash || user_hash || headers) && !this.hasAskedForUpgrade) {
      this.hasAskedForUpgrade = true;
      settings.warn("this bus cannot keep the user of a request, what was sent, or the headers of a response, so repeats do without them; upgrade the bus");
    }
    return annexVersion >= 1 ? { ...rest, secret_hash } : rest;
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
    const events = first.type === REQUEST_ANSWERED ? [] : [first];
    for (let event; events.length > 0 && (event = await this.event(asked, events.length)); ) events.push(event);
    const receipts = events.map(({ position, version }) => ({ position, version, isDuplicate: true }));
    const answer = events.length > 0 ? await this.event(asked, "answer") : first;
    checkUseOfId(asked, answer);
    if (!answer || (events.length > 0 && !asked.keepsResult)) return { hasResult: false, receipts, position: (events.at(-1) ?? first).position, isRepeat: true };
    const response = repeatedResponse(answer, receipts.length > 0, asked.record, (body) => this.read(body));
    return this.decided({ receipts, position: answer.position, isRepeat: true }, response, asked);
  }

  private decided(commit: Pick<Decided, "receipts" | "position" | "isRepeat">, response: KeptResponse | undefined, { record }: Terms): Decided {
    if (record?.isOfAdapter) return { ...commit, hasResult: false, response };
    return response && !response.isForgotten ? { ...commit, hasResult: true, result: this.read(response.body) } : { ...commit, hasResult: false };
  }

  private read(body: string): unknown {
    const { numbers } = this.instance.settings;
    return asData(parse(body, numbers), numbers);
  }

  private event({ name, signal }: Asked, ordinal: number | "answer"): Promise<Event | undefined> {
    return this.instance.event(`${name}/${ordinal}`, signal);
  }
}

function responseOf(result: unknown, record?: Recorded): KeptResponse {
  return result instanceof PendingResponse ? result.finish() : { status: record?.status ?? 200, body: stringify(keepingNumbers(result)) };
}

/** Another copy of the request has another time. */
function isSameAnswer(sent: Answer, stored?: Event): boolean {
  const { body, request } = (stored?.data ?? {}) as Partial<Answer>;
  return body === sent.body && Number(request?.time) === sent.request.time;
}
