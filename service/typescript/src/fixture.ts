/** Tests of a service without a bus. */

import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";

import { withCallKeys } from "./call-keys.js";
import { CLIENT } from "./bus.js";
import { type Requested, answered } from "./calls.js";
import { checkpointOf, markIn } from "./changes.js";
import { copyIfPossible } from "./copies.js";
import type { Decision, Definition } from "./definition.js";
import { Inconsistent, Refused } from "./errors.js";
import { type AnyEvents, type Event, type EventOf, type NewEvent, type NewEventOf, listed, withNumbers } from "./events.js";
import { type Numbers, asData, keepingNumbers, parse, snapshot, stringify } from "./exact.js";
import { CALL_REQUESTED, FACT, stepName, withFacts } from "./ids.js";
import { checkBatch, checkData, checkEvents, checkName } from "./limits.js";
import type { ReadModel } from "./read-models.js";
import { CANCELLED, SET, type SetTimer, checkedDelay } from "./schedule.js";
import type { Service } from "./service.js";
import { type Known, OpenStep, type SchedulingStep } from "./step.js";

// A timer that fires so often at one time is scheduled in a circle.
const FIRINGS_AT_ONE_TIME_MAX = 100;

/** An event that a step has emitted: one of the service's own, a call, or the setting or cancelling of a timer. Its `type` tells its data. */
export type Emitted<Events = AnyEvents> = EventOf<Events> | Event<`CallRequested.${string}` | "$TimerSet" | "$TimerCancelled">;

/** A timer of a key. */
interface Waiting {
  due: number;
  request: Event;
}

/**
 * A log in memory, on which a service's forms, folds, handlers and timers run one step at a time.
 *
 * Each step returns the events that it has emitted. They are in the log then, and are handled only if you pass them to `handle`.
 * Data goes through JSON, as on a bus. A step that a bus would refuse throws, and leaves nothing in the log. No call is made.
 */
export class Fixture<State, Events = AnyEvents, Result = Event> {
  readonly events: Event[] = [];
  /** The time of new events and of ticks, in microseconds since 1970. */
  time = 0;
  private readonly definition: Definition<State>;
  private readonly numbers: Numbers;
  /** In the order in which they were set. */
  private readonly waiting = new Map<string, Waiting>();

  constructor(service: Service<State, Events>) {
    [this.definition, this.numbers] = [service[CLIENT].definition, service[CLIENT].settings.numbers];
  }

  /** This fixture, with results whose `type` tells their `data`. */
  typed(): Fixture<State, Events, Emitted<Events>> {
    return this as unknown as Fixture<State, Events, Emitted<Events>>;
  }

  /** Adds events to the log, without handling them. Their data may have an old form. */
  given(...events: NewEvent[]): Event[] {
    return events.map((event) => this.publish(event));
  }

  /** The state of a key. */
  state(key: string): Readonly<State> {
    return this.folded(key).state;
  }

  /** The states of keys, in their order. */
  states(keys: Iterable<string>): Readonly<State>[] {
    return listed(keys).map((key) => this.state(key));
  }

  /** Runs the handler of an event. A new one is added to the log first. */
  async handle(event: NewEventOf<Events> | Event): Promise<Result[]> {
    const handler = this.definition.handlers.get(event.type);
    if (!handler) throw new TypeError(`${this.definition.name} has no handler for ${event.type}; add such an event by \`given\``);
    const handled = "position" in event ? event : this.publish(event);
    return this.step((step) => handler(this.definition.formed(handled), step), handled);
  }

  /** Makes a decision. What it throws is passed on. */
  decide(decision: (step: SchedulingStep<State, Events>) => unknown): Promise<Result[]> {
    return this.step(decision);
  }

  /** Makes a decision, and returns the result that `Service.decide` would keep. */
  async resultOf<Kept>(decision: (step: SchedulingStep<State, Events>) => Kept): Promise<Awaited<Kept>> {
    let body = "";
    await this.step(decision, undefined, (result) => {
      body = stringify(keepingNumbers(result));
      checkData("the kept result", body);
    });
    return asData(parse(body, this.numbers), this.numbers) as Awaited<Kept>;
  }

  /** Gives a read model the events after its checkpoint. What it throws is passed on. */
  async feed({ name }: ReadModel): Promise<void> {
    const spec = this.definition.readModels.get(name);
    if (!spec) throw new TypeError(`${this.definition.name} has no read model ${name}; use a fixture of its service`);
    const checkpoint = await spec.checkpoint();
    for (const event of this.events.slice(checkpoint ? markIn(checkpoint)[0] : 0)) {
      if (spec.types.length > 0 && !spec.types.includes(event.type)) continue;
      await spec.take({ kind: "appended", event: this.definition.formed(event), checkpoint: checkpointOf(event) });
    }
  }

  /** Runs a timer for the interval that `time` is in. */
  async tick(name: string): Promise<Result[]> {
    const timer = this.definition.timers.get(name);
    if (!timer) throw new TypeError(`${this.definition.name} has no timer ${name}; name one of [${[...this.definition.timers.keys()].join(", ")}]`);
    return this.step((step) => timer.handler({ timer: name, time: this.time - (this.time % timer.everyUs) }, step));
  }

  /**
   * Lets so many milliseconds pass. Each scheduled event that falls due is appended at its time, and handled if it has a handler.
   * Returns these events and what their handlers have emitted. Timers at intervals run only by `tick`.
   */
  async advance(ms: number): Promise<Result[]> {
    const [end, first, firings] = [this.time + Math.round(checkedDelay(ms) * 1000), this.events.length, new Map<string, number>()];
    for (let timer = this.nextTimer(); timer && timer.due <= end; timer = this.nextTimer()) {
      this.time = Math.max(this.time, timer.due);
      const [fired, firing] = [this.fire(timer.request), `${this.time} ${timerOf(timer.request)}`];
      const count = (firings.get(firing) ?? 0) + 1;
      firings.set(firing, count);
      if (count > FIRINGS_AT_ONE_TIME_MAX) {
        throw new RangeError(`${fired.type} of ${fired.key} is due again and again, so no time passes; schedule it for a later time`);
      }
      if (this.definition.handlers.has(fired.type)) await this.handle(fired);
    }
    this.time = end;
    return this.events.slice(first) as Result[];
  }

  /** Answers the event that asks for a call, and handles the answer. Without a status, the call's deadline has passed. */
  async answer(call: Event | undefined, status: number | undefined, json?: unknown, { inDoubt = false } = {}): Promise<Result[]> {
    if (!call?.type.startsWith(CALL_REQUESTED)) throw new TypeError(`${call?.type} asks for no call; pass the event that \`step.call\` has emitted`);
    const error = status ? undefined : "no final answer before the deadline";
    const outcome = { status, body: json === undefined ? "" : stringify(json), error, in_doubt: inDoubt };
    const requested = call.data as Requested;
    const data = keepingNumbers(answered(requested, outcome));
    const answer = this.append({ type: requested.answer, key: call.key, data }, call.type.slice(CALL_REQUESTED.length), call);
    return this.definition.handlers.has(answer.type) ? this.handle(answer) : [];
  }

  private async step(decision: Decision<State>, cause?: Event, keep?: (result: unknown) => void): Promise<Result[]> {
    const [{ name, folds }, known] = [this.definition, (key: string, until?: number) => Promise.resolve(this.folded(key, until))];
    const step = new OpenStep(this.definition, new AbortController().signal, {
      one: known,
      together: (keys) => Promise.all(keys.map(async (key) => copyIfPossible(await known(key)))),
      atEvent: cause && (() => known(cause.key, cause.position)),
    });
    await step.take(decision, undefined, cause);
    keep?.(step.result);
    const { events, guards } = step.demands(stepName(name, cause?.id ?? `decision-${this.events.length}`), [...folds.keys()]);
    checkBatch(events, events.length > 0 || cause ? guards.heads.length : 0);
    checkEvents(events, this.events, this.definition.personal);
    // Tests compare whole events, so only the keys that the versions of a public event share are shown.
    const keyed = cause?.attributes?.[FACT] ? withCallKeys(cause, events, false) : events;
    const named = cause ? withFacts(name, cause.id, keyed) : keyed;
    return named.map((event) => this.append({ ...event, correlation: events[0]?.id }, name, cause) as Result);
  }

  private folded(key: string, until?: number): Known<State> {
    this.definition.demandStates();
    checkName(key);
    const events = this.events.slice(0, until).filter((event) => event.key === key);
    const apply = (state: State, event: Event) => {
      const fold = this.definition.folds.get(event.type);
      return fold ? fold(state, this.definition.formed(event)) : state;
    };
    return { state: events.reduce(apply, this.definition.initial()), version: events.length, since: 0, through: 0 };
  }

  private publish(event: NewEvent): Event {
    const [{ id, type, key, data, expectation }, { handlers, folds, personal }] = [event, this.definition];
    // A test may stand in for the bus, if the service takes one of the bus's own types.
    if (!((handlers.has(type) || folds.has(type)) && type.startsWith("$"))) checkEvents([event], this.events, personal);
    const [known, head] = [this.events.find((it) => it.id === id), this.events.filter((it) => it.key === key).length];
    if (known && !isDeepStrictEqual(snapshot([known.type, known.key, known.data]), snapshot([type, key, data]))) {
      throw new Refused("id_has_other_content", `the id ${id} is in the log with another content; give each event its own`);
    }
    if (!known && expectation !== undefined && expectation !== head) throw new Inconsistent(key, head);
    return known ?? this.append(event, "test");
  }

  private append(added: NewEvent, source: string, cause?: Event): Event {
    const position = this.events.length + 1;
    const { type, key, data = null, id = `event-${position}`, correlation = id, causation, attributes } = added;
    const version = this.events.filter((it) => it.key === key).length + 1;
    const tie = cause ? { correlation: cause.correlation, causation: cause.id } : { correlation, causation };
    const text = stringify({ position, id, type, key, version, ...tie, time: this.time, source, data, attributes });
    const event = withNumbers(parse(text, this.numbers) as Event, this.numbers);
    this.events.push(event);
    if (type === SET || type === CANCELLED) this.noteTimer(event);
    return event;
  }

  private noteTimer(request: Event): void {
    this.waiting.delete(timerOf(request));
    if (request.type !== SET) return;
    const { at, after_ms } = request.data as SetTimer;
    this.waiting.set(timerOf(request), { due: at === undefined ? request.time + Number(after_ms) * 1000 : Number(at), request });
  }

  private nextTimer(): Waiting | undefined {
    let next: Waiting | undefined;
    for (const timer of this.waiting.values()) if (!next || timer.due < next.due) next = timer;
    return next;
  }

  private fire(request: Event): Event {
    this.waiting.delete(timerOf(request));
    const { name, type, data } = request.data as SetTimer;
    const id = `$timer/${createHash("sha256").update(request.id).digest("hex").slice(0, 32)}`;
    return this.append({ id, type, key: request.key, data: keepingNumbers(data), attributes: { timer: name } }, request.source, request);
  }
}

function timerOf({ key, source, data }: Event): string {
  return [key, source, (data as SetTimer).name].join("\n");
}
