/**
 * Makes the calls of one service to one outside.
 *
 * To the bus it is a service of its own, which completes the delivery of a requested call with the outcome. Between attempts it
 * pauses the delivery at the bus. So an outside that is down fails no handler, parks no key, and takes no place from other keys.
 * A bus of 0.2.0 has no pauses, and the courier then keeps the delivery.
 */

import { setTimeout as sleep } from "node:timers/promises";

import { type Outcome, type Requested, answered, check, withTrace } from "./calls.js";
import { Definition } from "./definition.js";
import { type Event, markOf } from "./events.js";
import { type Frame, PAUSES_GRANTED } from "./frames.js";
import { CALL_REQUESTED, FACT, digest } from "./ids.js";
import { Instance, type Options } from "./instance.js";
import { type Delivery, Pause } from "./lanes.js";
import type { Settings } from "./link.js";
import type { Outside, Reply } from "./outside.js";
import { Pace } from "./pace.js";
import { timerMs, unlessAborted } from "./waiting.js";

const [PAUSE_FIRST_MS, PAUSE_MAX_MS] = [200, 30_000];
// A courier that is asked to end waits so long for answers, so that a release seldom repeats a call.
const DRAIN_MAX_MS = 2000;
// The most credit that a bus gives by default.
const ATTEMPTS_KEPT_MAX = 1024;
// Beyond so many calls, the progress of one is derived from its next delivery, as after a restart.
const PROGRESS_KEPT_MAX = 16_384;

type CallEvent = Event<string, Requested>;

/** How far a call has come. Times are on the monotonic clock. */
class Progress {
  failures = 0;
  lastFailure = "";
  /** What `Retry-After` has asked for. A bus that restarts ends a pause early. */
  notBefore = -Infinity;

  constructor(private readonly committed: number) {}

  /** The time until a limit that counts from the commit. */
  leftMs(limitMs: number): number {
    return this.committed + limitMs - performance.now();
  }

  nextPauseMs(): number {
    return Math.min(PAUSE_FIRST_MS * 2 ** (this.failures - 1), PAUSE_MAX_MS) * (0.5 + Math.random() / 2);
  }

  expired(): Outcome {
    const last = this.lastFailure && `; last: ${this.lastFailure}`;
    return { body: "", error: `expired, so it is not sent; an earlier attempt may have taken effect${last}` };
  }
}

export class Courier extends Instance<null> {
  /** The latest attempt of each call outlasts its delivery, since the event may come again. */
  private readonly attempts = new Map<string, Promise<Reply>>();
  private readonly progress = new Map<string, Progress>();
  private readonly pace: Pace;
  private mayPause = false;

  constructor(name: string, private readonly outside: Outside, options: Options, settings: Settings) {
    const credit = Math.max(options.credit, outside.pace.atOnce ?? 0);
    const own = { credit, start: "beginning", rebuild: false, handlingMaxMs: Infinity, drainMaxMs: DRAIN_MAX_MS } as const;
    super(new Definition(name, () => null, settings.warn), { ...options, ...own }, { ...settings, numbers: "native" });
    this.pace = new Pace(outside.pace);
    this.definition.handlers.set(CALL_REQUESTED + name, async (event, step) => {
      const requested = event.data as Requested;
      // In a log that was imported, calls have their answers and no completions.
      const answers = await this.read(event.key, event.version, [requested.answer], step.signal);
      if (answers.events.some(({ causation, source }) => causation === event.id && source === name)) return;
      step.signal.throwIfAborted();
      step.emit(requested.answer, event.key, answered(requested, await this.call({ ...event, data: requested }, step.signal)));
    });
  }

  override async stop(): Promise<void> {
    await super.stop();
    if (this.attempts.size > 0) this.outside.hangUp();
    this.attempts.clear();
  }

  protected override hello(): object {
    return { ...super.hello(), pauses: true };
  }

  protected override hear(frame: Frame): void {
    if (frame.kind === "events" && frame.request === PAUSES_GRANTED) this.mayPause = true;
    else super.hear(frame);
  }

  protected override lose(): void {
    super.lose();
    this.mayPause = false;
  }

  protected override async handle(delivery: Delivery): Promise<void> {
    await super.handle(delivery);
    for (const kept of [this.attempts, this.progress]) kept.delete(markOf(delivery.event).join());
  }

  private async call(event: CallEvent, signal: AbortSignal): Promise<Outcome> {
    const [mark, { retry_on = [] }] = [markOf(event).join(), event.data.call];
    const isForgotten = event.attributes?.forgotten?.split(",").some((field) => !field.startsWith("call.about"));
    const progress = this.progressOf(event, mark);
    while (this.attempts.has(mark) || !isForgotten) {
      const earlyMs = progress.notBefore - performance.now();
      if (earlyMs > 0) await this.pause(Math.ceil(earlyMs), progress.lastFailure, signal);
      const reply = await unlessAborted(signal, this.attempts.get(mark) ?? this.attemptInTurn(event, progress, signal));
      if (!reply) {
        this.settings.warn(`a call of ${this.source} for ${event.key} has expired`);
        return progress.expired();
      }
      const { status, retryAfterMs } = reply;
      if (status && status < 500 && ![408, 425, 429, ...retry_on].includes(status)) {
        // The body may repeat the values.
        return isForgotten ? { status, body: "", error: "its personal values were forgotten" } : reply;
      }
      this.attempts.delete(mark);
      progress.failures++;
      progress.lastFailure = status ? `status ${status}` : String(reply.error);
      const last = isForgotten ? undefined : await this.waitToRepeat(event, progress, retryAfterMs, signal);
      if (last) return last;
    }
    return { body: "", error: "its personal values were forgotten, so it is not sent; an earlier attempt may have taken effect" };
  }

  /** Returns the outcome instead, if there can be no other attempt. */
  private async waitToRepeat(event: CallEvent, progress: Progress, atLeastMs: number, signal: AbortSignal): Promise<Outcome | undefined> {
    const { deadline_ms, expiry_ms = Infinity } = event.data.call;
    const [failed, why] = [`a call of ${this.source} for ${event.key} failed`, progress.lastFailure];
    const [toDeadlineMs, toExpiryMs] = [progress.leftMs(deadline_ms), progress.leftMs(expiry_ms)];
    if (toDeadlineMs <= atLeastMs && deadline_ms < expiry_ms) {
      this.settings.warn(`${failed}, and its deadline allows no other attempt: ${why}`);
      return { body: "", error: `no final answer before the deadline; last: ${why}` };
    }
    const waitMs = Math.ceil(Math.max(Math.min(progress.nextPauseMs(), toDeadlineMs), atLeastMs));
    if (toExpiryMs <= waitMs) {
      this.settings.warn(`${failed}, and expires before its next attempt: ${why}`);
      return progress.expired();
    }
    this.settings.warn(`${failed}, and is repeated in ${waitMs} ms: ${why}`);
    progress.notBefore = performance.now() + atLeastMs;
    await this.pause(waitMs, why, signal);
  }

  private async pause(ms: number, why: string, signal: AbortSignal): Promise<void> {
    if (this.mayPause) throw new Pause(ms, why);
    await sleep(timerMs(ms), undefined, { signal });
  }

  private progressOf(event: Event, mark: string): Progress {
    // The wall clock is asked once. If it is wrong, the deadline is still between now and its whole length.
    const progress = this.progress.get(mark) ?? new Progress(performance.now() - ageMs(event));
    if (this.progress.set(mark, progress).size > PROGRESS_KEPT_MAX) this.progress.delete(this.progress.keys().next().value as string);
    if (this.mayPause) progress.failures = Math.max(progress.failures, this.lanes.attempt(event) - 1);
    return progress;
  }

  /** Nothing if the call expires before its turn. */
  private async attemptInTurn(event: CallEvent, progress: Progress, signal: AbortSignal): Promise<Reply | undefined> {
    const { expiry_ms = Infinity } = event.data.call;
    // Either clock counts: the monotonic one stands still while a machine sleeps.
    const leftMs = () => Math.min(progress.leftMs(expiry_ms), expiry_ms - ageMs(event));
    while (leftMs() > 0) {
      if (!(await this.pace.admits(leftMs(), signal))) continue;
      try {
        signal.throwIfAborted();
        if (leftMs() > 0) return await this.begin(event, markOf(event).join());
      } finally {
        this.pace.leave();
      }
    }
  }

  private begin({ id, data, attributes }: CallEvent, mark: string): Promise<Reply> {
    check(data);
    const key = data.call.request.idempotency_key || attributes?.[FACT] || digest([id], [1n, 2n]);
    const headers = withTrace(data.call.request.headers, attributes);
    const attempt = this.outside.attempt({ ...data.call.request, headers, idempotency_key: key }, data.call.timeout_ms);
    if (this.attempts.set(mark, attempt).size > ATTEMPTS_KEPT_MAX) this.attempts.delete(this.attempts.keys().next().value as string);
    return attempt;
  }
}

function ageMs({ time }: Event): number {
  return Math.max(0, Date.now() - time / 1000);
}
