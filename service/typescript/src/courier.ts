/**
 * Makes the calls of one service to one outside.
 *
 * To the bus it is a service of its own, which completes the delivery of a requested call with the outcome. Between attempts it
 * pauses the delivery at the bus. So an outside that is down fails no handler, parks no key, and takes no place from other keys.
 *
 * Only attempts and the pauses after them use up a call's deadline. The bus adds to the delivered `deadline_ms` what the call has
 * waited there, and the courier adds the wait for its turn.
 */

import { setTimeout as sleep } from "node:timers/promises";

import { Answered } from "./answered.js";
import { BrokenBodies } from "./broken-bodies.js";
import { BusClock, isFromOldBus } from "./bus-clock.js";
import { PLACE } from "./call-keys.js";
import { DEFAULT_DEADLINE, DEFAULT_DEADLINE_MS, type Outcome, type Requested, WAIT_MS_MAX, answered, check, withTrace } from "./calls.js";
import { Definition } from "./definition.js";
import { BusPast, Doubt, isFinal } from "./doubt.js";
import { Refused, Unanswered } from "./errors.js";
import { type Event, markOf } from "./events.js";
import { type Frame, GIVE_BACK, PAUSES_GRANTED } from "./frames.js";
import { CALL_REQUESTED, FACT, digest } from "./ids.js";
import { Instance, type Options } from "./instance.js";
import {
  type CallEvent,
  FOR_EVER_MS,
  Histories,
  KEY_FORGOTTEN,
  LIFETIME_MISSING,
  firstPossibleEffect,
  lineToAdd,
  responseDelayMs,
  usablePartMs,
} from "./key-lifetime.js";
import { type Delivery, Pause } from "./lanes.js";
import type { Settings } from "./link.js";
import type { Outside, Reply } from "./outside.js";
import { Pace } from "./pace.js";
import { GiveBack, Recall } from "./recall.js";
import { timerMs, unlessAborted, within } from "./waiting.js";

const [PAUSE_FIRST_MS, PAUSE_MAX_MS] = [200, 30_000];
// The longest `Retry-After` that a held call obeys, since no deadline bounds it.
const HELD_PAUSE_MAX_MS = 600_000;
// A courier that is asked to end waits so long for its open attempts. Kubernetes kills after 30 s by default.
const DRAIN_MAX_MS = 20_000;
// If the earlier calls of a key are not read by then, a refusal is in doubt.
const READ_MAX_MS = 5000;
// The most credit that a bus gives by default.
const ATTEMPTS_KEPT_MAX = 1024;
// Beyond so many calls, the progress of one is derived from its next delivery, as after a restart.
const PROGRESS_KEPT_MAX = 16_384;

const NOT_WRITTEN_DOWN: Reply = { body: "", error: "the bus has not written the attempt down", retryAfterMs: 0, sent: "no" };

/** How far a call has come. Times are on the monotonic clock. */
class Progress {
  failures = 0;
  /** Counts from the commit, and includes the time in which no attempt could be made. */
  deadlineMs = 0;
  lastFailure = "";
  /** What `Retry-After` has asked for. A bus that restarts ends a pause early. */
  notBefore = -Infinity;
  readonly doubt = new Doubt();
  readonly brokenBodies = new BrokenBodies();
  /** The times of the calls that it repeats, by the bus's clock. Undefined unless they were read. */
  earlier?: number[];
  hasDelayedResponse = false;
  /** From the commit to the end of its last wait for credentials, or for a provider that has processed nothing. The deadline is so much later. */
  private heldForMs = 0;

  constructor(private committed: number) {}

  /** Either clock ends the retries: the monotonic one stands still while a machine sleeps. */
  followWallClock(ageMs: number): void {
    this.committed = Math.min(this.committed, performance.now() - ageMs);
  }

  /** The time until a limit that counts from the commit. */
  leftMs(limitMs: number): number {
    return this.committed + limitMs - performance.now();
  }

  toDeadlineMs(): number {
    return this.leftMs(this.deadlineMs) + this.heldForMs;
  }

  pause(ms: number, why: string): Pause {
    return new Pause(ms, why, this.doubt.isUntried);
  }

  hold(waitMs: number): void {
    this.heldForMs = performance.now() + waitMs - this.committed;
  }

  nextPauseMs(): number {
    return Math.min(PAUSE_FIRST_MS * 2 ** (this.failures - 1), PAUSE_MAX_MS) * (0.5 + Math.random() / 2);
  }

  expired(): Outcome {
    const last = this.lastFailure && `; last: ${this.lastFailure}`;
    return { body: "", error: `expired, so it is not sent; an earlier attempt may have taken effect${last}` };
  }
}

function hasOwnKey({ attributes, data }: CallEvent): boolean {
  return !attributes?.[PLACE] && Boolean(data.call.request.idempotency_key);
}

export class Courier extends Instance<null> {
  /** The latest attempt of each call outlasts its delivery, since the event may come again. */
  private readonly attempts = new Map<string, Promise<Reply>>();
  private readonly progress = new Map<string, Progress>();
  private readonly pace: Pace;
  private readonly recall = new Recall();
  private readonly busPast = new BusPast();
  private readonly busClock = new BusClock();
  private histories = new Histories(this);
  private answeredCalls = new Answered(this);

  constructor(name: string, private readonly outside: Outside, options: Options, settings: Settings) {
    const credit = Math.max(options.credit, outside.pace.atOnce ?? 0);
    const own = { credit, start: "beginning", rebuild: false, handlingMaxMs: Infinity, drainMaxMs: DRAIN_MAX_MS, retryParked: false } as const;
    super(new Definition(name, () => null, settings.warn), { ...options, ...own }, { ...settings, numbers: "native" });
    this.pace = new Pace(outside.pace);
    this.definition.isOfApplication = false;
    this.definition.handlers.set(CALL_REQUESTED + name, async (event, step) => {
      const requested = event.data as Requested;
      if (await this.answeredCalls.has({ ...event, data: requested }, step.signal)) return;
      step.signal.throwIfAborted();
      step.emit(requested.answer, event.key, answered(requested, await this.outcomeOf({ ...event, data: requested }, step.signal)));
    });
  }

  override start(): Promise<void> {
    if (this.outside.keyLifetimeMs === undefined) this.settings.warn(lineToAdd(this.outside.name));
    return super.start();
  }

  override async stop(): Promise<void> {
    this.recall.leave();
    await super.stop();
    if (this.attempts.size > 0) this.outside.hangUp();
    this.attempts.clear();
  }

  protected override hello(): object {
    return { ...super.hello(), pauses: true, courier: true, notes_attempts: this.outside.keyLifetimeMs === 0 || undefined };
  }

  protected override async greet(): Promise<void> {
    const { replacements } = this;
    try {
      await super.greet();
    } finally {
      if (this.replacements !== replacements) this.busPast.noteRestore();
    }
  }

  protected override async drained(): Promise<void> {
    await this.recall.lastDelivery();
    await super.drained();
  }

  protected override hear(frame: Frame): void {
    if (frame.kind === "events" && frame.request === GIVE_BACK) return this.recall.noteRequest();
    if (frame.kind === "welcome") this.busPast.noteWelcome(frame);
    if (frame.kind === "deliver") this.noteDelivery(frame.event);
    // The log may be another, or have lost personal values.
    if (frame.kind === "welcome" || frame.kind === "events") [this.histories, this.answeredCalls] = [new Histories(this), new Answered(this)];
    if (frame.kind === "events" && frame.request === PAUSES_GRANTED) this.busPast.inherited = frame.position;
    else super.hear(frame);
  }

  protected override async handle(delivery: Delivery): Promise<void> {
    this.progressOf(delivery.event).doubt.noteDelivery(delivery, this.busPast);
    await super.handle(delivery);
    for (const kept of [this.attempts, this.progress]) kept.delete(markOf(delivery.event).join());
  }

  private noteDelivery(call: Event): void {
    if (isFromOldBus(call)) {
      const why = "the bus is older than 0.8.0, since it delivered a call without its time";
      throw new Refused("bus_too_old", `the courier ${this.source} cannot make calls: ${why}; upgrade the bus, then start this service again`);
    }
    this.busClock.hear(call);
    this.recall.noteDelivery();
    // A new session has the credit of its `hello`.
    if (this.recall.isLeaving) this.link.send({ kind: "credit", credit: 0 });
  }

  private async outcomeOf(event: CallEvent, signal: AbortSignal): Promise<Outcome> {
    const progress = this.progressOf(event);
    progress.deadlineMs = Math.max(progress.deadlineMs, event.data.call.deadline_ms);
    const last = await this.call(event, progress, signal).catch((error: unknown) => this.interrupted(progress, error));
    const outcome = progress.brokenBodies.response(last);
    const in_doubt = progress.doubt.isInDoubt(outcome.status);
    if (outcome.status && outcome.status >= 300) {
      const effect = in_doubt ? "may have taken effect" : "is refused";
      this.settings.warn(`a call of ${this.source} for ${event.key} ends with status ${outcome.status}, and ${effect}`);
    }
    return { ...outcome, in_doubt };
  }

  /** Gives the call back, unless it is done. */
  private interrupted(progress: Progress, error: unknown): Outcome {
    if (!(error instanceof GiveBack || error instanceof Pause)) throw error;
    if (progress.brokenBodies.first) return progress.brokenBodies.first;
    if (error instanceof Pause) throw error;
    throw progress.pause(0, "");
  }

  private async call(event: CallEvent, progress: Progress, signal: AbortSignal): Promise<Outcome> {
    const mark = markOf(event).join();
    const isForgotten = event.attributes?.forgotten?.split(",").some((field) => !field.startsWith("call.about"));
    while (this.attempts.has(mark) || !isForgotten) {
      const earlyMs = progress.notBefore - performance.now();
      if (earlyMs > 0) await this.pause(progress, Math.ceil(earlyMs), progress.lastFailure, signal);
      const reply = await unlessAborted(signal, this.attempts.get(mark) ?? this.attemptInTurn(event, progress, signal));
      if (reply === "key forgotten") return this.endUnsent(event, progress, signal);
      if (reply === "expired") {
        this.settings.warn(`a call of ${this.source} for ${event.key} has expired`);
        return progress.expired();
      }
      const { status } = reply;
      progress.followWallClock(this.busClock.ageMs(event));
      progress.doubt.noteReply(event.data, reply);
      const lacksBody = progress.brokenBodies.asksAgain(event.data, reply, this.outside.keyLifetimeMs);
      if (!lacksBody && (await unlessAborted(signal, this.isLast(event, progress, reply)))) {
        // The body may repeat the values.
        return isForgotten ? { status, body: "", error: "its personal values were forgotten" } : reply;
      }
      this.attempts.delete(mark);
      progress.failures++;
      progress.lastFailure = status ? `status ${status}` : String(reply.error);
      if (lacksBody) progress.lastFailure += `, but ${reply.error}`;
      const last = isForgotten ? undefined : await this.waitToRepeat(event, progress, reply, signal);
      if (last) return last;
    }
    return { body: "", error: "its personal values were forgotten, so it is not sent; an earlier attempt may have taken effect" };
  }

  /** Whether the status of this reply is the call's response. */
  private async isLast(event: CallEvent, progress: Progress, reply: Reply): Promise<boolean> {
    const [{ status }, { doubt }] = [reply, progress];
    if (this.outside.holds(reply) || !isFinal(event.data, status)) return false;
    if (doubt.dependsOnEarlierCalls(status)) {
      doubt.isAskedAgain = await within(READ_MAX_MS, () => new Unanswered(), (late) => this.isAskedAgain(event, late)).catch(() => true);
    }
    if (!doubt.retriesConflict(status)) return true;
    // The outside may be busy with an earlier attempt.
    const longestPauseMs = Math.min(PAUSE_FIRST_MS * 2 ** progress.failures, PAUSE_MAX_MS);
    const expiresFirst = progress.leftMs(event.data.call.expiry_ms ?? Infinity) <= Math.max(longestPauseMs, reply.retryAfterMs);
    return expiresFirst || progress.toDeadlineMs() <= reply.retryAfterMs;
  }

  private async isAskedAgain(event: CallEvent, signal: AbortSignal): Promise<boolean> {
    const { path, idempotency_key: key } = event.data.call.request;
    // It was forgotten, so nobody can tell.
    if (!path) return true;
    if (!key) return false;
    return (await this.histories.of(event, signal)).mayHaveUsed(key, event.version);
  }

  /** Returns the outcome instead, if there can be no other attempt. */
  private async waitToRepeat(event: CallEvent, progress: Progress, reply: Reply, signal: AbortSignal): Promise<Outcome | undefined> {
    const { expiry_ms = Infinity } = event.data.call;
    const isHeld = this.outside.holds(reply);
    const isRenewed = isHeld || this.renewsDeadline(event, reply);
    if (isHeld) progress.lastFailure += ", held until the credentials work";
    const atLeastMs = isHeld ? Math.min(reply.retryAfterMs, HELD_PAUSE_MAX_MS) : reply.retryAfterMs;
    const [failed, why] = [`a call of ${this.source} for ${event.key} failed`, progress.lastFailure];
    const [toDeadlineMs, toExpiryMs] = [isRenewed ? Infinity : progress.toDeadlineMs(), progress.leftMs(expiry_ms)];
    if (toDeadlineMs <= atLeastMs && progress.deadlineMs < expiry_ms) {
      this.settings.warn(`${failed}, and its deadline allows no other attempt: ${why}`);
      return { body: "", error: `no final answer before the deadline; last: ${why}` };
    }
    const waitMs = Math.ceil(Math.max(Math.min(progress.nextPauseMs(), toDeadlineMs), atLeastMs));
    if (isRenewed) progress.hold(waitMs);
    if (toExpiryMs <= waitMs) {
      this.settings.warn(`${failed}, and expires before its next attempt: ${why}`);
      return progress.expired();
    }
    this.settings.warn(`${failed}, and is repeated in ${waitMs} ms: ${why}`);
    progress.notBefore = performance.now() + atLeastMs;
    await this.pause(progress, waitMs, why, signal);
  }

  /** An attempt that cannot have acted uses up no default deadline, for up to 30 days. */
  private renewsDeadline(event: CallEvent, { status, sent, retryAfterMs }: Reply): boolean {
    if (event.data.call.deadline_stated) return false;
    const isUnprocessed = status === 425 || status === 429 || sent !== "perhaps";
    const isDefault = event.data.call.deadline_ms === DEFAULT_DEADLINE_MS || event.attributes?.[DEFAULT_DEADLINE] !== undefined;
    const isInTime = this.busClock.ageMs(event) + retryAfterMs < WAIT_MS_MAX;
    return isUnprocessed && isDefault && isInTime;
  }

  private async pause(progress: Progress, ms: number, why: string, signal: AbortSignal): Promise<void> {
    if (!progress.brokenBodies.first) throw progress.pause(ms, why);
    await this.recall.interrupting(signal, (either) => sleep(timerMs(ms), undefined, { signal: either }));
  }

  private progressOf(event: Event): Progress {
    const mark = markOf(event).join();
    // If the wall clock is wrong, the deadline is still between now and its whole length.
    const progress = this.progress.get(mark) ?? new Progress(performance.now() - this.busClock.ageMs(event));
    if (this.progress.set(mark, progress).size > PROGRESS_KEPT_MAX) this.progress.delete(this.progress.keys().next().value as string);
    progress.failures = Math.max(progress.failures, this.lanes.attempt(event) - 1);
    return progress;
  }

  /** The reply, or why it is too late when the call has its turn. */
  private async attemptInTurn(event: CallEvent, progress: Progress, signal: AbortSignal): Promise<Reply | "expired" | "key forgotten"> {
    await this.readEarlierCalls(event, progress, signal);
    const { expiry_ms = Infinity } = event.data.call;
    // Either clock counts: the monotonic one stands still while a machine sleeps.
    const leftMs = () => Math.min(progress.leftMs(expiry_ms), expiry_ms - this.busClock.ageMs(event));
    while (leftMs() > 0) {
      const began = performance.now();
      const isAdmitted = await this.recall.interrupting(signal, (either) => this.pace.admits(leftMs(), either));
      progress.deadlineMs += performance.now() - began;
      if (!isAdmitted) continue;
      try {
        signal.throwIfAborted();
        this.recall.check();
        if (leftMs() <= 0) break;
        return this.isKeyForgotten(event, progress) ? "key forgotten" : await this.begin(event, markOf(event).join());
      } finally {
        this.pace.leave();
      }
    }
    return "expired";
  }

  private async readEarlierCalls(event: CallEvent, progress: Progress, signal: AbortSignal): Promise<void> {
    if ((this.outside.keyLifetimeMs ?? 0) >= FOR_EVER_MS || progress.doubt.isAskedAgain === false) return;
    if (!hasOwnKey(event)) return;
    progress.earlier ??= (await this.repeated(() => this.histories.of(event, signal), signal)).before(event);
  }

  /** Gives the call back instead, if only the own clock says that it is too late for an attempt. */
  private isKeyForgotten(event: CallEvent, progress: Progress): boolean {
    const [now, { keyLifetimeMs }] = [this.busClock.now(), this.outside];
    const first = firstPossibleEffect(event, progress.doubt.mayHaveActed, progress.earlier ?? []);
    const forgottenAt = first + usablePartMs(keyLifetimeMs ?? 0, event);
    const tooLateAt = Math.min(forgottenAt, event.time / 1000 + (event.data.call.expiry_ms ?? Infinity));
    if (now < tooLateAt && tooLateAt <= this.busClock.atTheLatest()) {
      this.busClock.askAgain(event);
      throw progress.pause(0, "the courier asks for the bus's time");
    }
    return forgottenAt <= now;
  }

  private async endUnsent(event: CallEvent, progress: Progress, signal: AbortSignal): Promise<Outcome> {
    if (progress.brokenBodies.first) return progress.brokenBodies.first;
    if (this.outside.keyLifetimeMs === undefined) {
      progress.failures++;
      throw progress.pause(Math.ceil(progress.nextPauseMs()), LIFETIME_MISSING);
    }
    const leftMs = responseDelayMs(event, progress.earlier?.length ?? 0) - this.busClock.ageMs(event);
    if (leftMs > 0 && !progress.hasDelayedResponse) {
      progress.hasDelayedResponse = true;
      await this.pause(progress, Math.ceil(leftMs), KEY_FORGOTTEN, signal);
    }
    this.settings.warn(`a call of ${this.source} for ${event.key} is ${KEY_FORGOTTEN}`);
    return { body: "", error: `${KEY_FORGOTTEN}; an earlier attempt may have taken effect` };
  }

  /** The bus responds to a read when the note is durable. Before that, it takes the delivery back if it was not ours any more. */
  private async isWrittenDown(event: Event): Promise<boolean> {
    const delivery = this.lanes.deliveryOf(event);
    if (!delivery) return false;
    this.link.send({ ...delivery.frame("extend"), attempts: true });
    const isDurable = await this.page(event.key, Number.MAX_SAFE_INTEGER, []).then(() => true, () => false);
    return isDurable && this.lanes.deliveryOf(event) === delivery;
  }

  private begin(event: CallEvent, mark: string): Promise<Reply> {
    const { id, data, attributes } = event;
    check(data);
    const key = data.call.request.idempotency_key || attributes?.[FACT] || digest([id], [1n, 2n]);
    const headers = withTrace(data.call.request.headers, attributes);
    const send = () => this.outside.attempt(event, { ...data.call.request, headers, idempotency_key: key }, data.call.timeout_ms, this.settings.warn);
    const attempt = this.outside.keyLifetimeMs === 0 ? this.isWrittenDown(event).then((is) => (is ? send() : NOT_WRITTEN_DOWN)) : send();
    if (this.attempts.set(mark, attempt).size > ATTEMPTS_KEPT_MAX) {
      const oldest = this.attempts.keys().next().value as string;
      this.attempts.delete(oldest);
      const unheard = this.progress.get(oldest);
      if (unheard) unheard.doubt.mayHaveActed = true;
    }
    return attempt;
  }
}
