/** Tests of a service without a bus. */

import { CLIENT } from "./bus.js";
import { type Requested, answered } from "./calls.js";
import type { Decision, Definition } from "./definition.js";
import { type AnyEvents, type Event, type NewEvent, type NewEventOf, withNumbers } from "./events.js";
import { type Numbers, parse, stringify } from "./exact.js";
import { CALL_REQUESTED, stepName, withFacts } from "./ids.js";
import type { Service } from "./service.js";
import { type DecisionStep, type Known, OpenStep } from "./step.js";

/**
 * A log in memory, on which a service's forms, folds, handlers and timers run one step at a time.
 *
 * Each step returns the events that it has emitted. They are in the log then, and are handled only if you pass them to `handle`.
 * Data goes through JSON, as on a bus. No call is made.
 */
export class Fixture<State, Events = AnyEvents> {
  readonly events: Event[] = [];
  /** The time of new events and of ticks, in microseconds since 1970. */
  time = 0;
  private readonly definition: Definition<State>;
  private readonly numbers: Numbers;

  constructor(service: Service<State, Events>) {
    [this.definition, this.numbers] = [service[CLIENT].definition, service[CLIENT].settings.numbers];
  }

  /** Adds events to the log, without handling them. Their data may have an old form. */
  given(...events: NewEvent[]): Event[] {
    return events.map((event) => this.append(event, "test"));
  }

  /** The state of a key. */
  state(key: string): Readonly<State> {
    return this.folded(key).state;
  }

  /** Runs the handler of an event. A new one is added to the log first. */
  async handle(event: NewEventOf<Events> | Event): Promise<Event[]> {
    const handler = this.definition.handlers.get(event.type);
    if (!handler) throw new TypeError(`${this.definition.name} has no handler for ${event.type}; add such an event by \`given\``);
    const handled = "position" in event ? event : this.append(event, "test");
    return this.step((step) => handler(this.definition.formed(handled), step), handled);
  }

  /** Makes a decision. What it throws is passed on. */
  decide(decision: (step: DecisionStep<State, Events>) => unknown): Promise<Event[]> {
    return this.step(decision);
  }

  /** Runs a timer for the interval that `time` is in. */
  async tick(name: string): Promise<Event[]> {
    const timer = this.definition.timers.get(name);
    if (!timer) throw new TypeError(`${this.definition.name} has no timer ${name}; name one of [${[...this.definition.timers.keys()].join(", ")}]`);
    return this.step((step) => timer.handler({ timer: name, time: this.time - (this.time % timer.everyUs) }, step));
  }

  /** Answers the event that asks for a call, and handles the answer. Without a status, the call's deadline has passed. */
  async answer(call: Event | undefined, status: number | undefined, json?: unknown): Promise<Event[]> {
    if (!call?.type.startsWith(CALL_REQUESTED)) throw new TypeError(`${call?.type} asks for no call; pass the event that \`step.call\` has emitted`);
    const outcome = { status, body: json === undefined ? "" : stringify(json), error: status ? undefined : "no final answer before the deadline" };
    const requested = call.data as Requested;
    const answer = this.append({ type: requested.answer, key: call.key, data: answered(requested, outcome) }, call.type.slice(CALL_REQUESTED.length), call);
    return this.definition.handlers.has(answer.type) ? this.handle(answer) : [];
  }

  private async step(decision: Decision<State>, cause?: Event): Promise<Event[]> {
    const [{ name }, known] = [this.definition, (key: string, until?: number) => Promise.resolve(this.folded(key, until))];
    const step = new OpenStep(this.definition, new AbortController().signal, known, cause && (() => known(cause.key, cause.position)));
    const { events } = (await step.take(decision)).demands(stepName(name, cause?.id ?? `decision-${this.events.length}`));
    return (cause ? withFacts(name, cause, events) : events).map((event) => this.append({ ...event, correlation: events[0]?.id }, name, cause));
  }

  private folded(key: string, until?: number): Known<State> {
    this.definition.demandStates();
    const events = this.events.slice(0, until).filter((event) => event.key === key);
    const apply = (state: State, event: Event) => {
      const fold = this.definition.folds.get(event.type);
      return fold ? fold(state, this.definition.formed(event)) : state;
    };
    return { state: events.reduce(apply, this.definition.initial()), version: events.length };
  }

  private append(added: NewEvent, source: string, cause?: Event): Event {
    const position = this.events.length + 1;
    const { type, key, data = null, id = `event-${position}`, correlation = id, causation, attributes } = added;
    for (const name of [type, key]) {
      if (typeof name === "string" && /^\P{Cc}+$/u.test(name) && Buffer.byteLength(name) <= 256) continue;
      throw new TypeError(`a bus would refuse "${name}" as a type or key; use 1 to 256 bytes without control characters`);
    }
    const version = this.events.filter((it) => it.key === key).length + 1;
    const tie = cause ? { correlation: cause.correlation, causation: cause.id } : { correlation, causation };
    const text = stringify({ position, id, type, key, version, ...tie, time: this.time, source, data, attributes });
    const event = withNumbers(parse(text, this.numbers) as Event, this.numbers);
    this.events.push(event);
    return event;
  }
}
