/** A service: its handlers get the events of each key in order, and decide on states. */

import { types as is } from "node:util";

import { Bus, type BusOptions, CLIENT, NEW_CLIENT } from "./bus.js";
import { traceOf } from "./calls.js";
import type { DecideOptions, Decided } from "./decided.js";
import { Definition, type Handler, type Tick } from "./definition.js";
import { BusError } from "./errors.js";
import { type AnyEvents, type Event, type EventOf, NAME_RULE, type Receipt, isName, listed, newId } from "./events.js";
import { readerOfState } from "./guards.js";
import type { Health } from "./health.js";
import { Outside, type OutsideOptions } from "./outside.js";
import type { ReadModel, ReadModelOptions } from "./read-models.js";
import { Reads } from "./reads.js";
import { type Request, recordOf } from "./recorded.js";
import { Runner } from "./runner.js";
import { noteDefinition } from "./step-report.js";
import type { HandlerStep, Known, SchedulingStep } from "./step.js";
import { Latch } from "./waiting.js";

const NAME_BYTES_MAX = 64;
// A shorter interval is over before its commit is durable.
const EVERY_MIN_MS = 10;

export interface ServiceOptions extends Omit<BusOptions, "source"> {
  /** Its name within the service. Workers that share it add their numbers. The default is made of the host's name and the process's number. */
  instance?: string;
  /** Where a service begins that the bus does not know yet. Without it, that is the beginning, and its calls for old events are held. */
  start?: "beginning" | "now";
  /** It folds the whole log before it takes deliveries. Otherwise it reads each key when it needs it. */
  rebuild?: boolean;
  /** How many events it handles at once. The default is 64. */
  credit?: number;
  /** A handler that takes longer has failed. The default is five minutes. */
  handlingMaxMs?: number;
  /** Where it answers `/readyz`, such as `0.0.0.0:8080`. */
  healthAt?: string;
  /** Further fields to leave out of recorded requests. */
  secrets?: readonly string[];
  /** The bus retries the keys that failures of handlers have parked, so an outage ends by itself. With `false` they wait for `dacapo retry`. */
  retryParked?: boolean;
  /** The types that an earlier release folded, and that no state needs any more. A key with any other such type is refused. */
  retired?: readonly string[];
}

/** A service with states that begin as `initial()`. Call `run`, or `start` and `stop` beside a web framework. */
export class Service<State, Events = AnyEvents> extends Bus<Events> {
  /** @internal */ declare [CLIENT]: Runner<State>;

  constructor(name: string, initial: () => State, options: ServiceOptions = {}) {
    super({ ...options, source: name });
    const [{ instance, start, rebuild = false, credit = 64 }, handlingMaxMs] = [options, options.handlingMaxMs ?? 300_000];
    const settings = { ...this[CLIENT].settings, blockedMaxMs: handlingMaxMs };
    const own = { instance, start, rebuild, credit, handlingMaxMs, drainMaxMs: settings.timeoutMs, retryParked: options.retryParked ?? true };
    this[CLIENT] = new Runner(new Definition(name, initial, settings.warn), own, settings, options.healthAt);
    this[CLIENT].definition.secrets.push(...listed(options.secrets));
    this[CLIENT].definition.retired.push(...listed(options.retired));
  }

  /** Says what the state is after an event of these types. `fold` must depend on nothing else. */
  fold<T extends keyof Events & string>(types: T | T[], fold: (state: State, event: EventOf<Events, T>) => State): this {
    register(this[CLIENT], "fold", this[CLIENT].definition.folds, types, fold as (state: State, event: Event) => State);
    return this;
  }

  /** Gives these types a handler. It may run more than once for an event; what it emits takes effect once. */
  on<T extends keyof Events & string>(
    types: T | T[],
    handler: (event: EventOf<Events, T>, step: HandlerStep<State, Events> & SchedulingStep<State, Events>) => unknown,
  ): this {
    register(this[CLIENT], "handler", this[CLIENT].definition.handlers, types, handler as unknown as Handler<State>);
    return this;
  }

  /**
   * Says what today's data is for a stored event of these types. Folds, handlers and read models see the result.
   * `form` must depend on the event alone. If it throws, the event is `Unreadable`.
   */
  form<T extends keyof Events & string>(types: T | T[], form: (event: Event<T>) => Events[T]): this {
    register(this[CLIENT], "form", whileStopped(this[CLIENT], "a form").forms, types, form as (event: Event) => unknown);
    return this;
  }

  /**
   * Makes a step take effect once in each interval, however many instances run.
   * The log remembers intervals by the timer's name. One in which no instance ran is left out.
   */
  every(intervalMs: number, name: string, handler: (tick: Tick, step: SchedulingStep<State, Events>) => unknown): this {
    const { timers } = whileStopped(this[CLIENT], "a timer");
    if (!Number.isFinite(intervalMs) || intervalMs < EVERY_MIN_MS) {
      throw new RangeError(`the timer ${name} has an interval of ${intervalMs} ms; give it ${EVERY_MIN_MS} ms or more`);
    }
    if (timers.has(name)) throw new TypeError(`two timers have the name ${name}; rename one of them`);
    noteDefinition(handler);
    timers.set(name, { everyUs: Math.round(intervalMs * 1000), handler });
    return this;
  }

  /** Names another system that steps may `call`. Its address and headers enter no log. */
  outside(name: string, address: string, options: OutsideOptions = {}): this {
    const definition = whileStopped(this[CLIENT], "an outside");
    if (!name || Buffer.byteLength(`${definition.name}.${name}`) > NAME_BYTES_MAX) {
      throw new TypeError(`"${name}" cannot name an outside; with the service's name and a dot, use up to ${NAME_BYTES_MAX} bytes`);
    }
    definition.outsides.set(name, new Outside(name, address, options));
    return this;
  }

  /**
   * Declares fields of a type as personal, so that they can be forgotten. The service does no work before the bus knows.
   * They are of the person whom the field `about` names, or else of the event's key.
   */
  personal(type: keyof Events & string, fields: readonly string[], { about }: { about?: string } = {}): this {
    whileStopped(this[CLIENT], "a declaration").personal.push({ type, fields: listed(fields), about });
    return this;
  }

  /**
   * Has each instance give `take` the changes of the log in order, with events of these types in today's form.
   * If it throws, the service tries again from the checkpoint. It is not healthy meanwhile, nor while it lags by more than `behindMaxMs`.
   */
  readModel<T extends keyof Events & string>(name: string, options: ReadModelOptions<T, EventOf<Events, T>>): ReadModel {
    const [{ readModels }, { types, behindMaxMs = 10_000 }] = [whileStopped(this[CLIENT], "a read model"), options];
    if (!isName(name) || readModels.has(name)) throw new TypeError(`"${name}" cannot name a read model, or names another; ${NAME_RULE}`);
    if (!(behindMaxMs > 0)) throw new RangeError(`the read model ${name} may lag by ${behindMaxMs} ms; give it more than 0`);
    const take = options.take.bind(options) as ReadModelOptions["take"];
    readModels.set(name, { types: listed(types), checkpoint: options.checkpoint.bind(options), take, behindMaxMs });
    return { name, reached: (position, { timeoutMs } = {}) => this[CLIENT].reached(name, position, timeoutMs) };
  }

  /** Whether it is connected, has declared its personal fields, takes deliveries and calls, and has current read models. */
  health(): Health {
    return this[CLIENT].health();
  }

  /** Connects, however long that takes, and begins to take deliveries. It can be called again after `stop`. */
  override start(): Promise<void> {
    return super.start();
  }

  /** Takes no more deliveries and decisions, finishes the open ones within `timeoutMs`, and hands its keys to other instances. */
  override stop(): Promise<void> {
    return super.stop();
  }

  /** Runs until SIGTERM or SIGINT, and then stops. Rejects with `Refused` if the bus will not have this service. */
  async run(): Promise<void> {
    const asked = new Latch();
    const ask = () => asked.open();
    process.once("SIGTERM", ask).once("SIGINT", ask);
    try {
      await Promise.race([asked.opened, this.start().then(() => this[CLIENT].failure())]);
    } finally {
      process.off("SIGTERM", ask).off("SIGINT", ask);
      await this.stop();
    }
  }

  /** A copy of a key's state as it is now. Within a step, it is guarded as that of `Step.state` is. */
  async state(key: string): Promise<Readonly<State>> {
    const runner = this[CLIENT];
    const source = readsOfRunningStep(runner) ?? runner.states;
    const { state, version } = await readOne(runner, "state", key, () => source.current(key));
    readerOfState(runner.source)?.noteState(key, version);
    return state;
  }

  /**
   * Copies of the states of keys in their order, at one position of the log that is no older than the call.
   * Within a step, they are guarded as those of `step.states` are.
   */
  async states(keys: Iterable<string>): Promise<Readonly<State>[]> {
    const [runner, names] = [this[CLIENT], listed(keys)];
    const [reads, reader] = [readsOfRunningStep(runner) ?? new Reads(runner.states), readerOfState(runner.source)];
    const fetch = () => runner.inTime((signal) => reads.together(names, signal), reads.awaited);
    const found = await read(runner, "states", names, fetch);
    found.forEach(({ version }, n) => reader?.noteState(names[n] as string, version));
    return found.map(({ state }) => state);
  }

  /** A copy of a key's state without a guard: a step commits although the key has later events. All that it reads still holds at one position. */
  async stateUnguarded(key: string): Promise<Readonly<State>> {
    const [runner, reads] = [this[CLIENT], readsOfRunningStep(this[CLIENT])];
    return (await readOne(runner, "unguarded", key, () => reads?.unguarded(key) ?? runner.states.current(key))).state;
  }

  /**
   * Makes a step for a request, and keeps what `decision` returns: each call with the same `id` gets it, or the same `Declined`.
   * A `request` is recorded too, and another request under its `id` is declined with 422.
   */
  decide<Result>(
    decision: (step: SchedulingStep<State, Events>) => Result,
    options: DecideOptions & ({ keep: true } | { request: Request }),
  ): Promise<Decided<Awaited<Result>>>;
  /**
   * Makes a step that no event has caused, such as one for a request. What `decision` throws is passed on.
   * All calls with the same `id`, such as an idempotency key, have the outcome of the first: its receipts, or its `Declined`.
   * Other errors are not remembered. A repeat does not run `decision`; a conflict does, and so may copies that overlap.
   */
  decide(decision: (step: SchedulingStep<State, Events>) => unknown, options?: DecideOptions): Promise<Receipt[]>;
  async decide(
    decision: (step: SchedulingStep<State, Events>) => unknown,
    { id, keep, request, traceparent, tracestate }: DecideOptions & { keep?: true; request?: Request } = {},
  ): Promise<Receipt[] | Decided> {
    const runner = this[CLIENT];
    if (id === "") runner.settings.warn("a decision with an empty id takes effect each time; give it an id, or leave it out");
    const [keepsResult, record] = [Boolean(keep || request), request && recordOf(request, runner.definition.secrets)];
    const isIdDrawn = keepsResult && !id;
    if (isIdDrawn) id = newId();
    const terms = { id: id ? String(id) : undefined, isIdDrawn, keepsResult, record, trace: traceOf(traceparent, tracestate) };
    noteDefinition(decision);
    const decided = await runner.decisions.decide(decision, terms);
    return keepsResult ? decided : decided.receipts;
  }

  /** @internal */
  override [NEW_CLIENT](): Runner<State> {
    const { definition, options, settings, healthAt } = this[CLIENT];
    return new Runner(definition, options, settings, healthAt);
  }
}

function readsOfRunningStep<State>({ definition, source, states }: Runner<State>): Reads<State> | undefined {
  definition.demandStates();
  const reads = readerOfState(source)?.reads as Reads<State> | undefined;
  return reads?.states === states && !reads.hasEnded ? reads : undefined;
}

/** Within a step, it is one of the step's reads. */
function read<State>({ source }: Runner<State>, how: string, keys: string[], fetch: () => Promise<Known<State>[]>): Promise<Known<State>[]> {
  const reader = readerOfState(source);
  return reader ? reader.apart(() => reader.read(how, keys, fetch)) : fetch();
}

async function readOne<State>(runner: Runner<State>, how: string, key: string, cached: () => Promise<Known<State>>): Promise<Known<State>> {
  const fetch = () => runner.inTime(async () => [await runner.states.copied(key, await cached())], [key]);
  const [known] = await read(runner, how, [key], fetch);
  return known as Known<State>;
}

function whileStopped<State>({ running, isSpent, definition }: Runner<State>, what: string): Definition<State> {
  if (running && !isSpent) throw new BusError(`${what} cannot be added to a service that runs; add it before \`start\``);
  return definition;
}

function register<State, F>(runner: Runner<State>, what: string, functions: Map<string, F>, types: string | string[], added: F): void {
  noteDefinition(added);
  for (const type of listed(types)) {
    const named = `${what} of ${runner.source} for ${type}`;
    if (is.isGeneratorFunction(added)) throw new TypeError(`the ${named} is a generator, so its body would not run; take \`*\` out`);
    if (what !== "handler" && is.isAsyncFunction(added)) throw new TypeError(`the ${named} would not be awaited; take \`async\` out`);
    if ((functions.get(type) ?? added) !== added) throw new TypeError(`${runner.source} has a ${what} for ${type} already; let one function do both`);
    if (!functions.has(type)) whileStopped(runner, `a ${what} for ${type}`);
    functions.set(type, added);
  }
}
