/**
 * Steps of one instance take turns on the keys that they share, so that they do not make each other fail again and again.
 *
 * A step first runs freely, which shows its keys. Then it queues at all of them at once, so no two wait for each other. If what it
 * has read is stale by its turn, it runs again while the others wait. Turns only save work: the bus judges every commit.
 */

import type { Client } from "./client.js";
import { Reads, runAtOnePosition } from "./reads.js";
import type { States } from "./states.js";
import type { OpenStep } from "./step.js";
import { Latch, unlessAborted } from "./waiting.js";

export const [READS, WRITES] = [1, 2];
// A run that takes this much longer than twice the one before it loses its turn: it may hang, or wait for one who waits for it.
const LAPSE_AFTER_MS = 1000;
/** The run in its turn from which a step has the other queues paused. Decisions yield later, since somebody waits for them. */
export const [HANDLERS_YIELD_AT, DECISIONS_YIELD_AT] = [2, 4];
// After so many runs a step queues anew. Other writers may keep it failing for ever, and it must not hold up its keys for so long.
const RUNS_IN_TURN_MAX = 8;
// After so many runs a step is sent even if it is known to be stale. The bus then counts its conflicts, and tells of them.
const QUIET_RUNS_MAX = 3;

export interface Ticket {
  readonly uses: Map<string, number>;
  readonly awaited: Set<string>;
  readonly granted: Latch;
}

/** A queue for each key. Neighbours that only read it, or only write it, have their turns together. */
export class Turns {
  private readonly queues = new Map<string, Ticket[]>();
  private readonly pausedFor = new Set<Ticket>();

  constructor(readonly yieldsAt = HANDLERS_YIELD_AT) {}

  join(uses: Map<string, number>): Ticket {
    const ticket = { uses, awaited: new Set(uses.keys()), granted: new Latch() };
    for (const key of uses.keys()) {
      const queue = this.queues.get(key) ?? [];
      this.queues.set(key, queue);
      this.grant(key, queue, queue.push(ticket) - 1);
    }
    return ticket;
  }

  leave(ticket: Ticket): void {
    for (const key of ticket.uses.keys()) {
      const queue = this.queues.get(key) as Ticket[];
      const place = queue.indexOf(ticket);
      queue.splice(place, 1);
      this.grant(key, queue, place);
      if (queue.length === 0) this.queues.delete(key);
    }
  }

  /** Grants no further turn on the keys of a ticket of other queues. */
  pause(rival: Ticket): void {
    this.pausedFor.add(rival);
  }

  resume(rival: Ticket): void {
    if (this.pausedFor.delete(rival)) for (const key of rival.uses.keys()) this.grant(key, this.queues.get(key) ?? [], 0);
  }

  private grant(key: string, queue: Ticket[], place: number): void {
    if ([...this.pausedFor].some(({ uses }) => uses.has(key))) return;
    for (let ticket; (ticket = queue[place]); place++) {
      const [ahead, use] = [queue[place - 1], ticket.uses.get(key)];
      const isFree = !ahead || (!ahead.awaited.has(key) && ahead.uses.get(key) === use && use !== (READS | WRITES));
      if (!isFree || !ticket.awaited.delete(key)) return;
      if (ticket.awaited.size === 0) ticket.granted.open();
    }
  }
}

/** The place of one delivery or decision, which it keeps over its runs until its commit is answered. */
export class Turn<State> {
  private ticket?: Ticket;
  private hasStrayed = false;
  private tookMs = 0;
  private runs = 0;
  private runsInTurn = 0;

  /** `rivals` are other queues for the same keys. If it keeps failing in its own turn, they pause for it. */
  constructor(
    private readonly turns: Turns,
    private readonly states: States<State>,
    private readonly client: Client,
    private readonly rivals: Turns,
  ) {}

  /** Gives the place up when the work has ended. */
  during<T>(work: (turn: this) => Promise<T>): Promise<T> {
    return work(this).finally(() => this.leave());
  }

  /** Runs until a step has its turn, and nothing is known against it. Send that at once. */
  async step(run: (reads: Reads<State>) => Promise<OpenStep<State>>, signal: AbortSignal, awaited?: Set<string>): Promise<OpenStep<State>> {
    for (const { states } = this; ; ) {
      const [generation, calls, began] = [states.generation, this.client.calls, performance.now()];
      if (this.runsInTurn === RUNS_IN_TURN_MAX) this.leave();
      if (this.ticket && ++this.runsInTurn === this.rivals.yieldsAt) this.rivals.pause(this.ticket);
      const lapse = this.ticket && setTimeout(() => this.leave(), LAPSE_AFTER_MS + 2 * this.tookMs);
      const step = await runAtOnePosition(new Reads(states, awaited), signal, run).finally(() => clearTimeout(lapse));
      this.tookMs = performance.now() - began;
      // It may also have read through its service, without a guard.
      const hasRead = step.hasSeenStates || (step.events.length > 0 && calls !== this.client.calls);
      this.queueFor(step);
      if (this.ticket && !this.ticket.granted.isOpen) await unlessAborted(step.signal, this.ticket.granted.opened);
      if (step.hasSeenStates || step.events.length > 0) this.client.link.hearArrived();
      step.signal.throwIfAborted();
      const isVoid = hasRead && generation !== states.generation;
      const isStale = [...step.read].some(([key, version]) => states.isPast(key, version, step.reach.isWhole));
      this.runs++;
      if (!isVoid && (!isStale || this.runs > QUIET_RUNS_MAX)) return step;
    }
  }

  private queueFor(step: OpenStep<State>): void {
    const [uses, held] = [new Map([...step.read.keys()].map((key) => [key, READS])), this.ticket?.uses];
    for (const { key } of step.events) uses.set(key, (uses.get(key) ?? 0) | WRITES);
    if (held && [...uses].every(([key, use]) => ((held.get(key) ?? 0) & use) === use)) return;
    // A new state often leads to other keys, such as that of the next invoice. That gets one try in this turn.
    this.hasStrayed = held !== undefined && !this.hasStrayed;
    if (this.hasStrayed) return;
    this.leave();
    if (uses.size > 0) this.ticket = this.turns.join(uses);
  }

  private leave(): void {
    if (!this.ticket) return;
    this.turns.leave(this.ticket);
    this.rivals.resume(this.ticket);
    [this.ticket, this.runsInTurn] = [undefined, 0];
  }
}
