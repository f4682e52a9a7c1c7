/** What a decision reads and produces. */

import { isDeepStrictEqual, types as is } from "node:util";

import { type Call, requested } from "./calls.js";
import { copyIfPossible } from "./copies.js";
import type { Decision, Definition, Handler } from "./definition.js";
import { BusError } from "./errors.js";
import { type AnyEvents, type Event, type NewEvent, listed } from "./events.js";
import { keepingNumbers } from "./exact.js";
import { type Guards, Reach, outsideOfStep } from "./guards.js";
import { CALL_REQUESTED } from "./ids.js";
import { marked } from "./large-numbers.js";
import { OpenReads } from "./open-reads.js";
import { PendingWork } from "./pending-work.js";
import type { Reads } from "./reads.js";
import { CANCELLED, type Due, SET, cancelling, setting } from "./schedule.js";
import { SecondRuns, isRunTwice } from "./second-runs.js";
import { IS_REPORTING, StepReport } from "./step-report.js";

/** One decision. Its events enter the log together, and only if no state that it has read has changed; else it is made again. */
export interface Step<State, Events = AnyEvents> {
  /** A copy of a key's state, without what this step emits. */
  state(key: string): Promise<Readonly<State>>;
  /** Adds an event to what this step produces, with a copy of the data. */
  emit<T extends keyof Events & string>(type: T, key: string, data: Events[T]): void;
  /** Is aborted when the step can have no effect any more, for instance since another instance has its event now. */
  readonly signal: AbortSignal;
}

/** A step that can make calls. */
export interface DecisionStep<State, Events = AnyEvents> extends Step<State, Events> {
  /**
   * Asks for an HTTP call, which is made after the commit, and repeated under one idempotency key until its deadline.
   * Its `Outcome` comes once, as an event of the type `call.answer` on `key`.
   */
  call(outside: string, key: string, call: Call<keyof Events & string>): void;
}

/** The step that a decision or a timer gets. It is an interface of its own, so that a test's own `DecisionStep` needs none of this. */
export interface SchedulingStep<State, Events = AnyEvents> extends DecisionStep<State, Events> {
  /** Copies of the states of keys in their order, fetched together at one position of the log. Each is guarded as that of `state` is. */
  states(keys: Iterable<string>): Promise<Readonly<State>[]>;
  /**
   * Is as `state`, but returns the instance's own object, which saves time if that is large.
   * Never change it. Use it before your next `await`, since a fold may change it in place from then on.
   */
  stateWithoutCopy(key: string): Promise<Readonly<State>>;
  /** Begins work that the step does not wait for, and that cannot emit. It begins at once, in each run of the step. Its error is logged. */
  background(work: () => unknown): void;
  /** Has the bus append an event once, when it is due. The timer replaces the one that this service has under the same key and name,
   * but not one of this very step. */
  schedule<T extends keyof Events & string>(type: T, key: string, data: Events[T], due: Due): void;
  /** Cancels a timer of this service, if it still waits. An event that it has already appended is handled all the same. */
  cancel(key: string, name: string): void;
}

/** A handler gets a step that is both this and a `SchedulingStep`. */
export interface HandlerStep<State, Events = AnyEvents> extends DecisionStep<State, Events> {
  /**
   * A copy of the state of the handled event's key up to and with that event, however late it is handled.
   * It is not guarded: later events of the key do not make the handler run again.
   */
  stateAtEvent(): Promise<Readonly<State>>;
}

/** A state that has all events of its key up to a version. */
export interface Known<State> {
  state: State;
  version: number;
  /** The position of the last event that was folded into it. */
  since: number;
  /** An end of the log up to which it lacks no event. It holds at all positions from `since` to this. */
  through: number;
}

/** Where a step gets its states. `one` and `atEvent` give those of the cache, if there are `reads`. A fixture folds each state anew. */
export interface StateSource<State> {
  one(key: string): Promise<Known<State>>;
  together(keys: string[]): Promise<Known<State>[]>;
  atEvent?: () => Promise<Known<State>>;
  reads?: Reads<State>;
}

export class OpenStep<State> implements HandlerStep<State>, SchedulingStep<State> {
  readonly read = new Map<string, number>();
  readonly reach: Reach;
  events: NewEvent[] = [];
  result: unknown;
  hasSeenStates = false;
  private openReads = new OpenReads();
  /** The timers that this step has set, by key and name. */
  private readonly timers = new Map<string, unknown>();
  private hasEnded = false;
  private hasSucceeded = false;
  private report?: StepReport;
  private secondRuns?: SecondRuns;
  private handledKey?: string;
  private isAsync = false;

  constructor(
    private readonly definition: Definition<State>,
    readonly signal: AbortSignal,
    private readonly source: StateSource<State>,
  ) {
    this.reach = new Reach(definition.name, source.reads as Reads<unknown> | undefined);
  }

  state(key: string): Promise<State> {
    const reportRead = this.report?.reading(key);
    return this.reach.apart(async () => this.guarded(key, await this.one("state", key, () => this.copied(key, this.source.one(key))), reportRead));
  }

  stateWithoutCopy(key: string): Promise<State> {
    const reportRead = this.report?.reading(key);
    return this.reach.apart(async () => this.guarded(key, await this.one("state", key, () => this.source.one(key)), reportRead));
  }

  states(keys: Iterable<string>): Promise<State[]> {
    const names = listed(keys);
    const reportReads = names.map((key) => this.report?.reading(key));
    return this.reach.apart(async () => {
      const found = await this.openReads.track(this.reach.read("states", names, () => this.source.together(names)));
      return found.map((known, n) => this.guarded(names[n] as string, known, reportReads[n]));
    });
  }

  stateAtEvent(): Promise<State> {
    return this.reach.apart(async () => {
      const [{ atEvent }, key] = [this.source, this.handledKey];
      if (!atEvent || key === undefined) throw new BusError("this step handles no event; use `state`");
      this.hasSeenStates = true;
      return (await this.one("at event", key, () => this.copied(key, atEvent()))).state;
    });
  }

  background(work: () => unknown): void {
    const { name, warn } = this.definition;
    this.reach.replay?.noteOwnWork();
    outsideOfStep(() => void (async () => work())().catch((error: unknown) => warn(`background work of ${name} has failed`, error)));
  }

  emit(type: string, key: string, data: unknown): void {
    if (this.hasEnded) return this.refuseLate(type, key);
    const comesBackInAnother = type === SET || type.startsWith(CALL_REQUESTED);
    this.events.push({ type, key, ...(comesBackInAnother ? { data: keepingNumbers(data) } : marked(data)) });
    this.report?.emitted(type, key);
    this.secondRuns?.noteEmit();
  }

  schedule(type: string, key: string, data: unknown, due: Due): void {
    const timer = setting(type, key, data, due);
    const [name, id, copy] = [timer.name, JSON.stringify([key, timer.name]), keepingNumbers(timer)];
    if (!isDeepStrictEqual(this.timers.get(id) ?? copy, copy)) {
      throw new TypeError(`this step has set the timer ${name} of ${key} already; give each a \`name\`, or cancel the first`);
    }
    this.timers.set(id, copy);
    this.emit(SET, key, timer);
  }

  cancel(key: string, name: string): void {
    this.emit(CANCELLED, key, cancelling(key, name));
    this.timers.delete(JSON.stringify([key, name]));
  }

  call(outside: string, key: string, call: Call): void {
    const { name, outsides } = this.definition;
    if (!outsides.has(outside)) throw new TypeError(`${name} calls "${outside}", which is none of its outsides; name it by \`Service.outside\``);
    this.emit(`${CALL_REQUESTED}${name}.${outside}`, key, requested(outside, call));
    const [attributes, emitted] = [outsides.get(outside)?.attributes(), this.events.at(-1)];
    if (attributes && emitted && !this.hasEnded) emitted.attributes = attributes;
  }

  /** Runs a handler on this step. `formed` is a copy of the event for its first run. */
  handle(handler: Handler<State>, event: Event, formed: Event): Promise<this> {
    const unused = [formed];
    return this.take(() => handler(unused.pop() ?? this.definition.formed(event), this), handler, event);
  }

  /**
   * Runs the user's function on this step. In a campaign it may do so more than once, and then the last run counts.
   * `handler` is the handler or the periodic job that `decision` calls, if any. What those return has no meaning.
   */
  async take(decision: Decision<State>, handler?: object, event?: Event): Promise<this> {
    const { reads } = this.source;
    this.handledKey = event?.key;
    this.isAsync = is.isAsyncFunction(handler ?? decision);
    if (IS_REPORTING) this.report = new StepReport(this.definition.name, handler ?? decision, event);
    if (this.report && reads && this.definition.isOfApplication && isRunTwice(event)) {
      this.secondRuns = new SecondRuns(this.reach, reads.states, this.report);
    }
    try {
      await (this.secondRuns?.compare(() => this.runAfresh(decision, !handler)) ?? this.run(decision));
      // A step that emits nothing needs no guards for these: it is enough that they hold at one position.
      for (const [key, version] of this.events.length > 0 ? this.reach.states : []) {
        this.report?.reading(key)(version);
        this.read.set(key, Math.min(version, this.read.get(key) ?? version));
        this.hasSeenStates = true;
      }
      this.hasSucceeded = true;
    } finally {
      this.hasEnded = true;
      this.source.reads?.end();
      this.report?.end();
    }
    return this;
  }

  /** Its events with their ids and expectations, and its guards, which count events of these types. */
  demands(name: string, types: string[]): { events: NewEvent[]; guards: Guards } {
    const left = new Map(this.read);
    const events = this.events.map((event, n) => {
      const expectation = left.get(event.key);
      left.delete(event.key);
      return { ...event, id: `${name}/${n}`, expectation };
    });
    const isNarrow = this.read.size > 0 && !this.reach.isWhole;
    const only = isNarrow ? { keys: [...this.read.keys()], types } : undefined;
    return { events, guards: { heads: [...left].map(([key, version]) => ({ key, version })), only } };
  }

  /** Runs the function once, and waits for the reads and the work that it has begun. */
  private async run(decision: Decision<State>): Promise<void> {
    const { name, warn, isOfApplication } = this.definition;
    const work = (this.reach.work = new PendingWork(name, warn));
    if (isOfApplication) work.watch(this.isAsync);
    try {
      const call = () => this.reach.watch(() => decision(this));
      this.result = await (this.reach.replay ? this.reach.replay.begin(call) : call());
      await work.finished(() => this.openReads.settled());
    } finally {
      work.end();
    }
  }

  /** Forgets what an earlier run has read and emitted, and runs the function. */
  private async runAfresh(decision: Decision<State>, hasResult: boolean): Promise<{ events: NewEvent[]; result: unknown }> {
    [this.events, this.result, this.openReads] = [[], undefined, new OpenReads()];
    for (const noted of [this.read, this.timers, this.reach.states]) noted.clear();
    this.report?.beginAgain();
    await this.run(decision);
    return { events: this.events, result: hasResult ? this.result : undefined };
  }

  private async one(how: string, key: string, fetch: () => Promise<Known<State>>): Promise<Known<State>> {
    const [known] = await this.openReads.track(this.reach.read(how, [key], async () => [await fetch()]));
    return known as Known<State>;
  }

  private async copied(key: string, cached: Promise<Known<State>>): Promise<Known<State>> {
    const states = this.source.reads?.states;
    // A fixture gives copies too, so that a test notices a comparison by identity.
    return states ? states.copied(key, await cached, this.signal) : copyIfPossible(await cached);
  }

  private guarded(key: string, { state, version }: Known<State>, reportRead?: (version: number) => void): State {
    reportRead?.(version);
    if (!this.read.has(key) && !this.hasEnded) this.read.set(key, version);
    this.hasSeenStates = true;
    return state;
  }

  private refuseLate(type: string, key: string): void {
    // Of a step that has failed, nothing is committed, so nothing is lost.
    if (!this.hasSucceeded) return;
    this.report?.emittedLate(type, key);
    const why = `${type} of ${key} is not published, since its step has ended; await all that emits`;
    // The caller may swallow the error.
    this.definition.warn(why);
    // Nobody may be left to catch an error of the loser of a race, and Node would then end the process.
    if (!this.reach.work?.hasLoser) throw new BusError(why);
  }
}
