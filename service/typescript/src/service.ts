/** An instance of a service: its handlers get the events of each key in order, and decide on states. */

import { randomInt } from "node:crypto";
import { hostname } from "node:os";
import { isDeepStrictEqual } from "node:util";

import { Bus, type BusOptions } from "./bus.js";
import { BusError, Inconsistent, Refused, Unanswered } from "./errors.js";
import { type AnyEvents, type Event, type EventOf, type Receipt, newId } from "./events.js";
import type { Frame, Outcome, Token, Welcome } from "./frames.js";
import { refusal } from "./link.js";
import { KEYS_MAX, type Known, States } from "./states.js";
import { OpenStep, type Step } from "./step.js";
import { Latch, Queue, within } from "./waiting.js";

export interface ServiceOptions extends Omit<BusOptions, "source"> {
  /** Its name within the service. The default is made of the host's name and the process's number. */
  instance?: string;
  /** Where a service begins that the bus does not know yet. */
  start?: "beginning" | "now";
  /** It folds the whole log before it takes deliveries. Otherwise it reads each key when it needs it. */
  rebuild?: boolean;
  /** How many events it handles at once. The default is 64. */
  credit?: number;
  /** A handler that takes longer has failed. The default is five minutes. */
  handlingMaxMs?: number;
}

interface Delivery {
  readonly event: Event;
  readonly token: Token;
  readonly previous: number;
  /** Nothing comes when it is dropped. */
  readonly answers: Queue<Outcome | undefined>;
  readonly dropped: AbortController;
}

/** The open deliveries of a key, in order. */
interface Lane {
  readonly deliveries: Delivery[];
  readonly ended: Latch;
}

type Handler<State> = (event: Event, step: OpenStep<State>) => unknown;

/** A service with states that begin as `initial()`. Call `run`, or `start` and `stop` beside a web framework. */
export class Service<State, Events = AnyEvents> extends Bus<Events> {
  private states: States<State>;
  private readonly handlers = new Map<string, Handler<State>>();
  private readonly lanes = new Map<string, Lane>();
  private readonly open = new Map<number, Delivery>();
  private readonly incarnation = randomInt(2 ** 48 - 1);
  private welcomes = new Queue<Welcome>();
  private extending?: NodeJS.Timeout;
  private takesDeliveries = false;

  constructor(name: string, initial: () => State, private readonly options: ServiceOptions = {}) {
    super({ ...options, source: name });
    this.states = new States(initial);
  }

  /** Says what the state is after an event of these types. `fold` must depend on nothing else. */
  fold<T extends keyof Events & string>(types: T | T[], fold: (state: State, event: EventOf<Events, T>) => State): this {
    for (const type of [types].flat()) this.states.folds.set(type, fold as (state: State, event: Event) => State);
    return this;
  }

  /** Gives these types a handler. It may run more than once for an event; what it emits takes effect once. */
  on<T extends keyof Events & string>(types: T | T[], handler: (event: EventOf<Events, T>, step: Step<State, Events>) => unknown): this {
    for (const type of [types].flat()) this.handlers.set(type, handler as unknown as Handler<State>);
    return this;
  }

  /** Connects, however long that takes, and begins to take deliveries. */
  override async start(): Promise<void> {
    await super.start();
    try {
      if (this.options.rebuild && this.states.folds.size > 0) await this.rebuild();
      await this.link.usable();
    } catch (error) {
      await super.stop();
      throw error;
    }
    this.takesDeliveries = true;
    this.link.send({ kind: "ready" });
  }

  /** Takes no more deliveries, finishes those that it has within `timeoutMs`, and hands its keys to other instances. */
  override async stop(): Promise<void> {
    this.takesDeliveries = false;
    const drain = async () => {
      this.link.send({ kind: "credit", credit: 0 });
      await this.catchUp();
      while (this.lanes.size > 0) await Promise.all([...this.lanes.values()].map((lane) => lane.ended.opened));
      this.link.send({ kind: "bye" });
      this.link.isLeaving = true;
      await this.catchUp();
    };
    // Whatever is left is delivered to other instances.
    await within(this.timeoutMs, () => new Unanswered(), drain).catch(() => {});
    await super.stop();
  }

  /** Runs until SIGTERM or SIGINT, and then stops. Rejects with `Refused` if the bus will not have this service. */
  async run(): Promise<void> {
    const asked = new Latch();
    const ask = () => asked.open();
    process.once("SIGTERM", ask).once("SIGINT", ask);
    try {
      await Promise.race([asked.opened, this.start().then(() => this.running).then(() => this.link.usable())]);
    } finally {
      process.off("SIGTERM", ask).off("SIGINT", ask);
      await this.stop();
    }
  }

  /** The state of a key as it is now. Do not change it. */
  async state(key: string): Promise<Readonly<State>> {
    return (await this.current(key)).state;
  }

  /**
   * Makes a step that no event has caused, such as one for a request. What `decision` throws is passed on.
   * With the same `id`, such as an idempotency key, it emits once; a repetition gets the receipts of the first time.
   */
  decide(decision: (step: Step<State, Events>) => unknown, { id }: { id?: string } = {}): Promise<Receipt[]> {
    const late = () => new Unanswered(`no decision in ${this.timeoutMs} ms: ${this.link.trouble}`);
    return within(this.timeoutMs, late, async (signal) => {
      for (;;) {
        const step = new OpenStep(`${this.source}/${id || newId()}`, (key) => this.current(key), signal);
        const earlier = id ? await this.earlier(step.name) : [];
        if (earlier.length > 0) return earlier;
        await decision(step);
        signal.throwIfAborted();
        const { events, guards } = step.demands();
        try {
          return events.length > 0 ? await this.publishAll(events, guards) : [];
        } catch (error) {
          // Another instance may have been quicker with the same id.
          const wasQuicker = id && error instanceof Refused && ["id_has_other_content", "batch_partly_known"].includes(error.reason);
          if (!(error instanceof Inconsistent || wasQuicker)) throw error;
        }
      }
    });
  }

  private async earlier(name: string): Promise<Receipt[]> {
    for (const receipts: Receipt[] = []; ; ) {
      const found = await this.query({ id: `${name}/${receipts.length}` }).next();
      if (found.done) return receipts;
      receipts.push({ position: found.value.position, version: found.value.version, isDuplicate: true });
    }
  }

  private async current(key: string): Promise<Known<State>> {
    if (this.states.folds.size === 0) throw new BusError("this service has no states; give it a `fold`");
    return this.repeated(async () => {
      const known = this.states.get(key);
      const { events, version } = await this.readOnce(key, known.version, [...this.states.folds.keys()]);
      return this.states.advance(key, known, events, version);
    });
  }

  private async rebuild(): Promise<void> {
    const rebuilt = new States(this.states.initial, this.states.folds);
    for await (const event of this.follow({ types: [...rebuilt.folds.keys()] as (keyof Events & string)[], live: false })) {
      if (rebuilt.known.has(event.key) || rebuilt.known.size < KEYS_MAX) {
        rebuilt.advance(event.key, rebuilt.get(event.key), [event], event.version);
      }
    }
    this.states = rebuilt;
  }

  /** Waits until all has arrived that the bus sent before it read the last frame. A ping could overtake that. */
  private async catchUp(): Promise<void> {
    await this.link.ask({ kind: "read", what: { key: { key: this.source, after: Number.MAX_SAFE_INTEGER } } });
  }

  /** @internal */
  protected override async greet(): Promise<void> {
    const { instance = `${hostname().slice(0, 48)}-${process.pid}`, start = "beginning", credit = 64 } = this.options;
    const types = [...new Set([...this.handlers.keys(), ...this.states.folds.keys()])];
    this.welcomes = new Queue();
    this.link.send({ kind: "hello", service: this.source, instance, incarnation: this.incarnation, types, start, credit, early: true });
    const welcome = await this.welcomes.take();
    this.link.silenceMaxMs = welcome.heartbeat_deadline_ms;
    clearInterval(this.extending);
    this.extending = setInterval(() => this.open.forEach((it) => this.answer(it, { kind: "extend" })), welcome.delivery_deadline_ms / 3).unref();
    await super.greet();
    if (this.takesDeliveries) this.link.send({ kind: "ready" });
  }

  /** @internal */
  protected override lose(): void {
    super.lose();
    clearInterval(this.extending);
    // The log may come back shorter, and a version alone does not show that.
    this.states.known.clear();
    for (const { deliveries } of [...this.lanes.values()]) this.drop(deliveries[0]);
  }

  /** @internal */
  protected override hear(frame: Frame): void {
    if (frame.kind === "welcome") return this.welcomes.put(frame);
    if (frame.kind === "deliver") return this.take({ ...frame, answers: new Queue(), dropped: new AbortController() });
    const delivery = "position" in frame ? this.open.get(frame.position ?? 0) : undefined;
    if (!delivery || ("token" in frame && !isDeepStrictEqual(frame.token, delivery.token))) return super.hear(frame);
    if (frame.kind === "fenced") this.drop(delivery);
    else delivery.answers.put(frame as Outcome);
  }

  private answer({ event, token }: Delivery, frame: object): void {
    this.link.send({ ...frame, position: event.position, token });
  }

  private take(delivery: Delivery): void {
    const { key, position } = delivery.event;
    this.seen([delivery.event]);
    // An event that comes again voids the deliveries that came after it before.
    this.drop(this.lanes.get(key)?.deliveries.find((other) => other.event.position >= position));
    this.open.set(position, delivery);
    const lane = this.lanes.get(key) ?? { deliveries: [], ended: new Latch() };
    this.lanes.set(key, lane);
    if (lane.deliveries.push(delivery) === 1) void this.work(key, lane);
  }

  /** Forgets a delivery and those behind it, and tells its handler. */
  private drop(delivery?: Delivery): void {
    const lane = delivery && !delivery.dropped.signal.aborted && this.lanes.get(delivery.event.key);
    if (!lane) return;
    for (const { event, dropped, answers } of lane.deliveries.splice(lane.deliveries.indexOf(delivery))) {
      this.open.delete(event.position);
      dropped.abort();
      answers.put(undefined);
    }
    this.endIfEmpty(delivery.event.key, lane);
  }

  private endIfEmpty(key: string, lane: Lane): void {
    if (lane.deliveries.length > 0) return;
    this.lanes.delete(key);
    lane.ended.open();
  }

  private async work(key: string, lane: Lane): Promise<void> {
    for (let delivery = lane.deliveries[0]; delivery; delivery = lane.deliveries[0]) {
      try {
        await this.handle(delivery);
      } catch (error) {
        if (delivery.dropped.signal.aborted) return;
        this.warn(`${this.source} cannot handle ${delivery.event.type} of ${key}`, error);
        this.states.known.delete(key);
        // A cut may leave half a character, which the bus could not read.
        this.answer(delivery, { kind: "nack", reason: Buffer.from(String(error).slice(0, 500)).toString() });
        // Later deliveries of this key that are on their way are void too.
        await this.catchUp().catch(() => {});
        this.drop(delivery);
      }
      if (delivery.dropped.signal.aborted) return;
      lane.deliveries.shift();
      this.open.delete(delivery.event.position);
      this.endIfEmpty(key, lane);
    }
  }

  private async handle(delivery: Delivery): Promise<void> {
    const [{ event, previous, dropped, answers }, states] = [delivery, this.states];
    if (states.folds.size > 0) {
      const known = states.get(event.key);
      if (known.version >= previous) states.advance(event.key, known, [event], event.version);
      else states.known.delete(event.key);
    }
    // It may be stale; the bus then answers the completion with a conflict.
    const cached = async (key: string) => states.known.get(key) ?? this.current(key);
    const late = () => new Error(`its handler has taken more than ${this.options.handlingMaxMs ?? 300_000} ms`);
    for (const handler = this.handlers.get(event.type); ; ) {
      const step = new OpenStep(`${this.source}/${event.id}`, cached, dropped.signal);
      try {
        if (handler) await within(this.options.handlingMaxMs ?? 300_000, late, async () => await handler(event, step));
      } catch (error) {
        // It may have failed on a stale state, and no conflict would correct that.
        for (const key of step.read.keys()) states.known.delete(key);
        throw error;
      }
      dropped.signal.throwIfAborted();
      this.answer(delivery, { kind: "complete", ...step.demands() });
      const answer = await answers.take();
      if (answer?.kind === "error") throw refusal(answer);
      if (answer?.kind === "rejected") throw new Refused(answer.reason, answer.message);
      if (answer?.kind !== "conflict") return;
      for (const { key } of answer.heads) await this.current(key);
    }
  }
}
