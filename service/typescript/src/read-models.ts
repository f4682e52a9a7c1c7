/**
 * Read models that a service runs.
 *
 * - One that fails is tried again from its stored checkpoint, for ever. It passes over no change, but for a skipped unreadable event.
 * - It is *behind* if it takes longer than it may to reach an end of the log. No clocks are compared.
 * - Its position holds only for the connection over which it was reached, since the next one may lead to a restored log.
 * - Health check and bus are told positions, and no error's text, which may hold personal values.
 */

import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";

import { type Change, changes } from "./changes.js";
import { Behind, LogReplaced, described } from "./errors.js";
import { type Event, newId } from "./events.js";
import { reportReadModel } from "./fold-report.js";
import { SLICE_MS } from "./handlers.js";
import type { Instance } from "./instance.js";
import { reportFailure } from "./step-report.js";
import { timerMs, within } from "./waiting.js";

// Between attempts.
const [PAUSE_MIN_MS, PAUSE_MAX_MS] = [100, 5000];
// Between reports to the bus. Each stays in the log, and `dacapo why` shows it for three minutes.
const [REPORTS_APART_MS, REPORT_EVERY_MS] = [5000, 60_000];
// A position that is not reached in this time is compared with the end of the log.
const DOUBT_AFTER_MS = 1000;

export interface ReadModelOptions<Type = string, E = Event> {
  /** The default is all types. */
  types?: readonly Type[];
  /** Returns the checkpoint that `take` has stored last, if any. */
  checkpoint: () => string | null | undefined | Promise<string | null | undefined>;
  /** Commits the rows of a change together with its checkpoint. It may be async. */
  take: (change: Change<E>) => unknown;
  /** By how much it may lag. The default is 10 s. */
  behindMaxMs?: number;
}

/** What `Service.readModel` returns. */
export interface ReadModel {
  readonly name: string;
  /**
   * Waits until it has taken the log up to a position; without one, all that the log has now.
   * Rejects with `Behind` after `timeoutMs`, by default its `behindMaxMs`, and with `LogReplaced` if the log ends before the position.
   */
  reached(position?: number, options?: { timeoutMs?: number }): Promise<void>;
}

/** @internal Runs one read model in one instance. */
export class Follower<State> {
  private readonly title: string;
  private readonly stopped = new AbortController();
  private readonly watchers = new Set<() => void>();
  private following?: Promise<unknown>;
  private position = 0;
  private port: unknown;
  private pauseMs = PAUSE_MIN_MS;
  private eventInHand?: Event;
  private failure?: { position: number; text: string };
  private hasCaughtUp = false;
  private isBehind = false;

  constructor(private readonly instance: Instance<State>, private readonly name: string, private readonly spec: Required<ReadModelOptions>) {
    this.title = `the read model ${name} of ${instance.source}`;
  }

  /** Why its rows are not current. */
  trouble(): string | undefined {
    if (this.failure) return `${this.title} fails at position ${this.failure.position}`;
    if (this.isBehind) return `${this.title} is more than ${this.spec.behindMaxMs / 1000} s behind, at position ${this.position}`;
    return this.hasCaughtUp ? undefined : `${this.title} is catching up, at position ${this.position}`;
  }

  start(): void {
    this.tellSimulator();
    // They reject only when the instance has ended, which tells why.
    const parts = [this.keepFollowing(), this.watch(), this.keepReporting()];
    this.following = Promise.allSettled(parts.map((part) => part.finally(() => this.abort())));
  }

  /** Waits for the change in hand, since the program may close its database next. */
  async stop(): Promise<void> {
    this.abort();
    await within(this.instance.options.drainMaxMs, () => new Behind(), async () => this.following).catch(() => {});
  }

  reach(position: number | undefined, ms = this.spec.behindMaxMs): Promise<void> {
    const why = () => this.instance.trouble() ?? this.trouble() ?? `${this.title} is at position ${this.position}`;
    return within(ms, () => new Behind(`the rows are not current after ${ms} ms: ${why()}`), async (signal) => {
      let goal = position ?? (await this.endOfLog(signal));
      while (!(await this.until(() => this.has(goal), DOUBT_AFTER_MS))) {
        goal = Math.min(goal, await this.endOfLog(signal));
        if (position !== undefined && goal < position) throw new LogReplaced();
      }
    });
  }

  private abort(): void {
    if (this.stopped.signal.aborted) return;
    this.stopped.abort(new Behind(`${this.title} has stopped`));
    this.tellSimulator();
    this.wake();
  }

  private has(position: number): boolean {
    return this.port !== undefined && this.port === this.instance.link.port && this.position >= position;
  }

  private endOfLog(signal: AbortSignal): Promise<number> {
    return this.instance.repeated(() => this.instance.catchUp(), signal);
  }

  private async until(holds: () => boolean, ms: number): Promise<boolean> {
    await new Promise<void>((resolve) => {
      const end = () => {
        clearTimeout(timer);
        this.watchers.delete(look);
        resolve();
      };
      const look = () => {
        if (this.stopped.signal.aborted || holds()) end();
      };
      const timer = setTimeout(end, timerMs(ms));
      this.watchers.add(look);
      look();
    });
    this.stopped.signal.throwIfAborted();
    return holds();
  }

  private wake(): void {
    for (const look of this.watchers) look();
  }

  private pause(ms: number): Promise<void> {
    return sleep(timerMs(ms), undefined, { signal: this.stopped.signal });
  }

  private async keepFollowing(): Promise<void> {
    for (;;) {
      try {
        return await this.follow();
      } catch (error) {
        if (this.instance.link.failure) return;
        this.failed(error);
      }
      await this.pause(this.pauseMs);
      this.pauseMs = Math.min(2 * this.pauseMs, PAUSE_MAX_MS);
    }
  }

  private async follow(): Promise<void> {
    this.eventInHand = undefined;
    const checkpoint = await this.spec.checkpoint();
    let sliceBegan = performance.now();
    for await (const change of changes(this.instance, this.spec.types, checkpoint, true, (position, isEnd) => this.passed(position, isEnd))) {
      await this.take(change);
      // A long page must not keep requests and handlers waiting.
      if (performance.now() > sliceBegan + SLICE_MS) {
        await nextTurn();
        sliceBegan = performance.now();
      }
    }
  }

  private async take(change: Change): Promise<void> {
    if (change.kind === "replaced") [this.position, this.hasCaughtUp] = [0, false];
    if (change.kind !== "appended") {
      await this.spec.take(change);
      return;
    }
    this.eventInHand = change.event;
    const event = await this.instance.unlessSkipped(change.event);
    if (event) await this.spec.take({ ...change, event });
    this.eventInHand = undefined;
  }

  private passed(position: number, isEnd: boolean): void {
    [this.position, this.port] = [position, this.instance.link.port];
    this.hasCaughtUp ||= isEnd;
    if (this.failure && (isEnd || position >= this.failure.position)) {
      this.instance.settings.warn(`${this.title} has recovered`);
      [this.failure, this.pauseMs] = [undefined, PAUSE_MIN_MS];
    }
    this.tellSimulator();
    this.wake();
  }

  private failed(error: unknown): void {
    const event = this.eventInHand;
    const place = event ? `${event.type} of ${event.key}` : "its checkpoint, a forgetting or a restore";
    const text = `${place}: ${described(error)}`;
    if (text !== this.failure?.text) this.instance.settings.warn(`${this.title} fails at ${place}; it is tried again from its checkpoint`, error);
    if (event && text !== this.failure?.text) reportFailure(this.instance.source, "read_model", event, error);
    this.failure = { position: event?.position ?? this.position + 1, text };
    this.tellSimulator();
    this.wake();
  }

  private async watch(): Promise<void> {
    for (;;) {
      const [end, { port }] = [await this.endOfLog(this.stopped.signal), this.instance.link];
      const isInTime = await this.until(() => this.has(end), this.spec.behindMaxMs);
      // The time without a bus is not the read model's.
      if (port === this.instance.link.port) {
        this.isBehind = !isInTime;
        this.wake();
      }
      if (isInTime) await this.pause(this.spec.behindMaxMs / 2);
      else this.tellSimulator();
    }
  }

  private get condition(): string {
    if (this.failure) return "failing";
    return this.isBehind ? "behind" : "current";
  }

  private async keepReporting(): Promise<void> {
    for (let reported = "current"; ; ) {
      await this.until(() => this.condition !== reported, REPORT_EVERY_MS);
      if (reported === "current" && this.condition === "current") continue;
      reported = this.condition;
      const data = { name: this.name, ...this.instance.identity, condition: reported, position: this.failure?.position ?? this.position };
      const report = { id: newId(), type: "$ReadModelReported", key: `$read-models/${this.instance.source}`, data };
      // The read model goes on without its report, as when the bus has no space for it.
      await this.instance.publish([report], { heads: [] }, this.stopped.signal).catch(() => {});
      await this.pause(REPORTS_APART_MS);
    }
  }

  private tellSimulator(): void {
    const { name, position, failure, eventInHand, stopped } = this;
    const taking = eventInHand && `${eventInHand.type} of ${eventInHand.key}`;
    reportReadModel({ service: this.instance.source, name, position, failure: failure?.text, taking, stopped: stopped.signal.aborted });
  }
}
