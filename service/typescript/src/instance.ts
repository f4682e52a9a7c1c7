/** An instance as the bus sees it: its session, and the way from a delivery to its completion. */

import { randomBytes, randomInt } from "node:crypto";
import { hostname } from "node:os";
import { isDeepStrictEqual } from "node:util";

import { withCallKeys } from "./call-keys.js";
import { Client } from "./client.js";
import type { Definition } from "./definition.js";
import { DroppedTypes, KeyRefused } from "./dropped-types.js";
import { Lost, Refused, Unanswered } from "./errors.js";
import type { Event, NewEvent } from "./events.js";
import { FoldReport } from "./fold-report.js";
import type { Frame, Produced } from "./frames.js";
import { Handlers } from "./handlers.js";
import { TAKEN, spareName, stepName, withFacts } from "./ids.js";
import { keyedFactOf, withKeyedFacts } from "./keyed-facts.js";
import { Delivery, Lanes } from "./lanes.js";
import { parentOf, withLineages } from "./lineages.js";
import { type Settings, refusal } from "./link.js";
import { asStored, isPredictable } from "./own-events.js";
import { tellOfPassedOver } from "./passed-over.js";
import { Personal } from "./personal.js";
import type { Reads } from "./reads.js";
import { Skips, States } from "./states.js";
import { type Known, OpenStep } from "./step.js";
import { DECISIONS_YIELD_AT, HANDLERS_YIELD_AT, Turn, Turns } from "./turns.js";
import { Latch, within } from "./waiting.js";
import { IS_WORKER, claimName } from "./workers.js";

export interface Options {
  instance?: string;
  start?: "beginning" | "now";
  rebuild: boolean;
  credit: number;
  handlingMaxMs: number;
  drainMaxMs: number;
  retryParked: boolean;
}

export class Instance<State> extends Client {
  readonly states: States<State>;
  readonly turns = new Turns(HANDLERS_YIELD_AT);
  /** Decisions have queues of their own: no request waits behind a backlog, and a handler may decide. */
  readonly turnsOfDecisions = new Turns(DECISIONS_YIELD_AT);
  private readonly statesAtEvents: States<State>;
  private readonly skips = new Skips(this);
  private readonly personal = new Personal(this);
  private readonly dropped: DroppedTypes;
  /** Which contents of recorded requests the bus lets expire. With 0 it keeps all for ever. */
  annexVersion = 0;
  private welcomedAt = 0;
  protected readonly lanes: Lanes = new Lanes(this, (delivery) => this.handle(delivery));
  private readonly handlers: Handlers;
  private readonly incarnation = randomInt(2 ** 48 - 1);
  private name: string;
  /** Whether no other worker of this program has its name. If the name is taken all the same, a second program has it. */
  private isNameClaimed = false;
  private welcomed = new Latch();
  private phase: "starting" | "working" | "stopping" = "starting";
  private readsAtEvents = false;
  /** The log, the folds and the dropped types that the states are made of. */
  private originOfStates?: object;

  constructor(readonly definition: Definition<State>, readonly options: Options, settings: Settings) {
    super(definition.name, settings);
    this.dropped = new DroppedTypes(definition.name, settings.warn);
    this.states = new States(definition, this, this.skips, this.dropped);
    this.statesAtEvents = new States(definition, this, this.skips, this.dropped);
    [this.name, this.handlers] = [options.instance ?? `${hostname().slice(0, 48)}-${process.pid}`, new Handlers(options.handlingMaxMs)];
  }

  override get isSpent(): boolean {
    return this.phase === "stopping" || super.isSpent;
  }

  /** It changes when the log is replaced, a person is forgotten, or another release folds further types. */
  get era(): string {
    return `${this.replacements} ${this.personal.forgetting.position} ${this.dropped.types.length}`;
  }

  /** Whether the log declares any. */
  get hasPersonalFields(): boolean {
    return this.personal.declared.length > 0;
  }

  /** An instance that stops takes them only while a handler runs, since that may decide. */
  get refusesDecisions(): boolean {
    return this.phase === "stopping" && this.handlers.areIdle && !this.link.failure;
  }

  get identity(): { instance: string; incarnation: number } {
    return { instance: this.name, incarnation: this.incarnation };
  }

  /** Why it does no work. */
  trouble(): string | undefined {
    const { source, link, phase } = this;
    if (!this.running || link.failure) return `${source} is not running: ${link.failure?.message ?? "it was not started"}`;
    if (!link.isUsable) return `${source} has no connection to the bus: ${link.trouble}`;
    return phase === "working" ? undefined : `${source} is ${phase}`;
  }

  override async start(): Promise<void> {
    const claimed = this.options.instance && claimName(this.source, this.options.instance);
    if (claimed) [this.name, this.isNameClaimed] = [claimed, true];
    const [path, types] = [process.env.DACAPO_FOLDS, [...this.definition.folds.keys()]];
    if (path && types.length > 0) for (const it of [this.states, this.statesAtEvents]) it.report = new FoldReport(path, this.source, this.name, types);
    await super.start();
    if (this.options.rebuild) await this.states.rebuild();
    await this.link.usable();
    if (this.phase !== "starting") return;
    this.phase = "working";
    this.link.send({ kind: "ready" });
  }

  override async stop(): Promise<void> {
    const atMost = (ms: number, work: () => Promise<void>) => within(ms, () => new Unanswered(), work).catch(() => {});
    this.phase = "stopping";
    this.link.send({ kind: "credit", credit: 0 });
    // Whatever is left is delivered to other instances.
    await atMost(this.options.drainMaxMs, () => this.catchUp().then(() => this.drained()));
    await this.commitsAnswered();
    this.link.send({ kind: "bye" });
    this.link.isLeaving = true;
    // The bus answers by closing. A socket that is closed before that may lose the `bye`.
    if (this.link.port) await atMost(Math.min(this.settings.timeoutMs, 5000), async () => this.running);
    await super.stop();
  }

  protected drained(): Promise<void> {
    return this.lanes.drained();
  }

  /** Waits for the work that may have taken effect, also without a connection. */
  protected async commitsAnswered(): Promise<void> {}

  protected override seen(event: Event): Event {
    if (this.personal.declared.length > 0) this.personal.note(event);
    return super.seen(event);
  }

  protected override hello(): object {
    const [{ start, credit, retryParked }, { handlers, folds }] = [this.options, this.definition];
    const types = [...new Set([...handlers.keys(), ...folds.keys()])];
    const optional = { folds: folds.size > 0 ? { "": [...folds.keys()] } : undefined, retry_parked: retryParked || undefined };
    return { kind: "hello", service: this.source, ...this.identity, types, start, credit, early: true, ...optional };
  }

  protected override async greet(): Promise<void> {
    await this.welcomed.opened;
    await super.greet();
    const origin = [this.replacements, this.dropped.types, ...this.definition.folds];
    const isSame = isDeepStrictEqual(this.originOfStates ?? origin, origin);
    if (!isSame || this.personal.isForgettingInDoubt || (await this.personal.areValuesGone())) this.dropStates();
    this.originOfStates = origin;
    for (const rule of this.definition.personal) await this.personal.declare(rule);
    const { handlers, folds } = this.definition;
    if (this.options.start === "now") await tellOfPassedOver(this, [...new Set([...handlers.keys(), ...folds.keys()])], this.welcomedAt);
    if (this.phase === "working") this.link.send({ kind: "ready" });
  }

  protected override hear(frame: Frame): void {
    switch (frame.kind) {
      case "deliver": {
        // The bus names the last event of the service's types, which a dropped one may not be.
        const previous = this.dropped.types.length > 0 ? frame.event.version - 1 : frame.previous;
        return this.lanes.take(new Delivery(this.seen(frame.event), frame.token, previous, this.states.generation));
      }
      case "completed":
      case "conflict":
        for (const { key, version } of (frame.kind === "conflict" ? frame.heads : frame.produced) ?? []) this.states.moved(key, version);
        return this.lanes.hear(frame);
      case "fenced":
      case "rejected":
        return this.lanes.hear(frame);
      case "welcome":
        [this.welcomedAt, this.annexVersion] = [frame.position, frame.annex_version ?? (frame.annexes ? 1 : 0)];
        this.dropped.learn(frame, [...this.definition.folds.keys(), ...this.definition.retired]);
        return this.welcomed.open();
      case "events":
        if (!this.personal.isNewForgetting(frame)) return;
        // The first notice of a connection may stand for several forgettings.
        return this.dropStates(this.link.isUsable ? this.personal.keys : undefined);
      case "error":
        if (frame.position !== undefined) return this.lanes.hear(frame);
        // Nobody chose the name for this very process.
        if (frame.code === "instance_alive" && (this.options.instance === undefined || (IS_WORKER && !this.isNameClaimed))) this.rename();
    }
    super.hear(frame);
  }

  protected override lose(): void {
    super.lose();
    // A doubted state is not used before a read, and that waits until `greet` knows which log this is.
    if (this.welcomed.isOpen) for (const states of [this.states, this.statesAtEvents]) states.doubtAll();
    this.welcomed = new Latch();
    // The log may come back shorter, and a version alone does not show that.
    this.skips.positions.clear();
    this.personal.lose();
    this.lanes.dropAll();
  }

  protected async handle(delivery: Delivery): Promise<void> {
    try {
      await this.foldAndHandle(delivery);
    } catch (error) {
      throw error instanceof KeyRefused ? error.pause(delivery.token.attempt) : error;
    }
  }

  private async foldAndHandle(delivery: Delivery): Promise<void> {
    await this.fold(delivery);
    if (!this.definition.handlers.has(delivery.event.type)) return this.acknowledge(delivery);
    let name = stepName(this.source, delivery.event.id);
    await new Turn(this.turns, this.states, this, this.turnsOfDecisions).during(async (turn) => {
      for (;;) {
        const step = await turn.step((reads) => this.run(delivery, reads), delivery.dropped.signal);
        const sent = this.complete(delivery, step, name);
        const answer = await delivery.answers.take();
        if (answer?.kind === "rejected" && TAKEN.includes(answer.reason) && (await this.isOfAnother(name, delivery))) {
          name = spareName(this.source, "produced", delivery.event.id);
          continue;
        }
        delivery.dropped.signal.throwIfAborted();
        if (answer?.kind === "error") throw refusal(answer);
        if (answer?.kind === "rejected") throw new Refused(answer.reason, answer.message);
        if (answer?.kind === "completed") {
          if (!answer.already) answer.produced?.forEach((produced, n) => this.foldOwn(delivery, sent[n] as NewEvent, produced));
          return;
        }
      }
    });
  }

  /** Takes an event of a completion into its key's state, if that is at hand and lacks nothing before it. */
  private foldOwn(delivery: Delivery, sent: NewEvent, produced: Produced): void {
    const [{ type, key }, { version }] = [sent, produced];
    // An expectation that has held shows that no folded type is in between.
    const previous = sent.expectation ?? version - 1;
    this.states.moved(key, version, type);
    if (delivery.generation !== this.states.generation || this.dropped.types.length > 0 || !this.states.isBetween(key, previous, version)) return;
    if (!this.definition.folds.has(type)) return this.states.passOver(key, version);
    if (!isPredictable(type, delivery, this.personal.declared)) return;
    try {
      this.states.offer(this.seen(asStored(sent, produced, delivery.event, this.source, this.settings.numbers)), previous);
    } catch {
      // The fold fails again at the event's delivery, which tells of it.
    }
  }

  /** Completes an event that is only folded. It needs no step and no turn. */
  private async acknowledge(delivery: Delivery): Promise<void> {
    delivery.dropped.signal.throwIfAborted();
    this.link.send(delivery.frame("complete"));
    const answer = await delivery.answers.take();
    if (answer?.kind === "error") throw refusal(answer);
    if (answer?.kind === "rejected") throw new Refused(answer.reason, answer.message);
  }

  /** Whether a decision has these ids. They may instead be of this very handling, in a log that was imported. */
  private async isOfAnother(name: string, { event, dropped }: Delivery): Promise<boolean> {
    const first = name === stepName(this.source, event.id) ? await this.event(`${name}/0`, dropped.signal) : undefined;
    return first !== undefined && first.causation !== event.id;
  }

  private rename(): never {
    const taken = this.name;
    this.name = `${Buffer.from(taken).toString("utf8", 0, 52)}-${randomBytes(4).toString("hex")}`;
    throw new Lost(`another instance is called ${taken}, so this one goes on as ${this.name}`);
  }

  private dropStates(keys?: readonly string[]): void {
    if (!keys) this.personal.samples.clear();
    for (const states of [this.states, this.statesAtEvents]) states.clear(this.personal.forgetting.position, keys);
  }

  private async fold({ event, previous, generation }: Delivery): Promise<void> {
    // After a forgetting it may still show values, and its `fenced` is on the way.
    while (generation === this.states.generation) {
      try {
        this.states.offer(event, previous);
        if (this.readsAtEvents) this.statesAtEvents.offer(event, previous);
        return;
      } catch (error) {
        if (!(await this.skips.refresh())) throw error;
      }
    }
  }

  private async run({ event, dropped: { signal } }: Delivery, reads: Reads<State>): Promise<OpenStep<State>> {
    const paced = <T>(reading: Promise<T>) => reading.finally(() => this.handlers.pace());
    const step = new OpenStep(this.definition, signal, {
      one: (key) => paced(reads.cached(key)),
      together: (keys) => paced(reads.together(keys, signal)),
      atEvent: () => paced(this.at(event)),
      reads,
    });
    const handler = this.definition.handlers.get(event.type);
    const formed = handler && (await this.unlessSkipped(event));
    try {
      if (formed) await this.handlers.run(event.key, signal, () => step.handle(handler, event, formed));
    } catch (error) {
      // It may have failed on a stale state, and no conflict would correct that.
      for (const key of step.read.keys()) this.states.doubt(key);
      throw error;
    }
    return step;
  }

  /** An event in today's form; none if it is unreadable, and an administrator has skipped it. */
  async unlessSkipped(event: Event): Promise<Event | undefined> {
    try {
      return this.definition.formed(event);
    } catch (error) {
      await this.skips.refresh();
      if (!this.skips.positions.has(event.position)) throw error;
    }
  }

  private at(event: Event): Promise<Known<State>> {
    this.readsAtEvents = true;
    return this.statesAtEvents.at(event.key, event.version);
  }

  /** Returns the events as they were sent. */
  private complete(delivery: Delivery, step: OpenStep<State>, name: string): NewEvent[] {
    const { events, guards } = step.demands(name, this.states.countedTypes());
    delivery.dropped.signal.throwIfAborted();
    const keyedFact = keyedFactOf(delivery.event, () => [...this.definition.handlers.keys(), ...this.definition.folds.keys()]);
    const paired = withKeyedFacts(this.source, delivery.event, withFacts(this.source, parentOf(delivery.event), events));
    const keyed = withCallKeys(delivery.event, paired, this.hasPersonalFields, keyedFact);
    const named = withLineages(this.source, delivery.event, keyed, { isPersonal: this.hasPersonalFields });
    this.link.send({ ...delivery.frame("complete"), events: named, guards: guards.heads, only: guards.only });
    return named;
  }
}
