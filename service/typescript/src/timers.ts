/** Timers: an interval is a request of the instance to itself, whose answer must be the first event of a key of its own. */

import { setTimeout as sleep } from "node:timers/promises";

import { withCallKeys } from "./call-keys.js";
import { type Decisions, Outdated, RequestNames } from "./decisions.js";
import type { Timer } from "./definition.js";
import { Inconsistent, Refused } from "./errors.js";
import { newId } from "./events.js";
import { TAKEN, ofTick } from "./ids.js";
import { withLineages } from "./lineages.js";
import type { Reads } from "./reads.js";
import type { Instance } from "./instance.js";
import { unlessAborted, within } from "./waiting.js";

// The wall clock may jump, so it is looked at so often.
const LOOK_EVERY_MS = 1000;
const HELD = "timers have no effect";
// A tick that has started again so often counts as failing, and goes on.
const RESTARTS_MAX = 8;
// Each report stays in the log, so a timer makes at most one in this time.
const REPORT_EVERY_MS = 60_000;
// The first and the longest delay before a tick that has failed is tried again.
const [RETRY_FIRST_MS, RETRY_MAX_MS] = [1000, 600_000];

/** Runs one timer. */
export class Ticker<State> {
  /** Why its latest tick has had no effect. */
  trouble?: string;
  private readonly instance: Instance<State>;
  private readonly stopped = new AbortController();
  private wasHeld = false;
  private reportedAt = -Infinity;

  constructor(private readonly decisions: Decisions<State>, readonly name: string, private readonly timer: Timer<State>) {
    this.instance = decisions.instance;
  }

  /** Ticks until it is stopped. */
  async run(): Promise<void> {
    const [{ link, options }, { everyUs }, stopped] = [this.instance, this.timer, this.stopped.signal];
    const late = () => new Error(`it has taken more than ${options.handlingMaxMs} ms`);
    let [retryAt, retryDelayMs] = [Infinity, 0];
    for (let done = ""; !stopped.aborted && !link.failure; ) {
      const nowUs = Date.now() * 1000;
      const interval = Math.floor(nowUs / everyUs);
      // What has taken effect in this interval may have gone with a former log.
      const due = `${interval} ${this.instance.replacements}`;
      if ((due === done && performance.now() < retryAt) || !link.isUsable) {
        await sleep(Math.min((everyUs - (nowUs % everyUs)) / 1000, LOOK_EVERY_MS), undefined, { signal: stopped }).catch(() => {});
        continue;
      }
      const ticking = new AbortController();
      try {
        await within(options.handlingMaxMs, late, () => unlessAborted(stopped, this.tick(interval, ticking.signal)));
        this.trouble = undefined;
      } catch (error) {
        ticking.abort();
        if (stopped.aborted || !link.isUsable) continue;
        await this.failed(error);
      }
      retryDelayMs = this.trouble ? Math.min(Math.max(retryDelayMs * 2, RETRY_FIRST_MS), RETRY_MAX_MS) : 0;
      [done, retryAt] = [due, performance.now() + (retryDelayMs || Infinity)];
    }
  }

  stop(): void {
    this.stopped.abort();
  }

  private tick(interval: number, signal: AbortSignal): Promise<void> {
    const { decisions, instance, name, timer } = this;
    const request = new RequestNames(instance.source, `timer ${name}`, String(interval));
    const isAnswered = async () => (await instance.read(request.key, 0, [], signal)).version > 0;
    let restarts = 0;
    const run = async (reads: Reads<State>) => {
      if (restarts++ >= RESTARTS_MAX) await this.keepsStartingAgain();
      return decisions.step(reads, signal).take((step) => timer.handler({ timer: name, time: interval * timer.everyUs }, step), timer.handler);
    };
    return decisions.turn().during(async (turn) => {
      // The answer is read also after its commit: only an event that was read shows later that the log is another.
      while (!(await isAnswered())) {
        const step = await turn.step(run, signal);
        // After a failure, even a tick that does nothing is kept, so that the log shows the recovery.
        if (step.events.length === 0 && step.read.size === 0 && !this.trouble) return;
        const { events, guards } = step.demands(request.correlation, instance.states.countedTypes());
        const keyed = withCallKeys(request.correlation, events, instance.hasPersonalFields);
        const batch = ofTick(instance.source, request.correlation, [...keyed, request.answer(step)]);
        const named = withLineages(instance.source, request.correlation, batch, { isPersonal: instance.hasPersonalFields, isTick: true });
        try {
          await decisions.commit({ events: named, guards }, signal);
        } catch (error) {
          // Another instance may have been quicker, and have decided otherwise under the same ids.
          if (error instanceof Refused && TAKEN.includes(error.reason) && (await isAnswered())) return;
          if (!(error instanceof Inconsistent || error instanceof Outdated)) throw error;
        }
      }
    });
  }

  private async failed(error: unknown): Promise<void> {
    const { settings, source } = this.instance;
    if (error instanceof Refused && error.message.includes(HELD)) {
      if (!this.wasHeld) settings.warn(error.message);
      this.wasHeld = true;
    } else {
      settings.warn(`the timer ${this.name} of ${source} fails; it is tried again`, error);
      // The health check needs no token, and an error's text may hold personal values.
      if (error instanceof Refused) await this.report("refused", "was refused by the bus");
      else await this.report("error", "failed in its handler");
    }
  }

  private keepsStartingAgain(): Promise<void> {
    const why = "keeps starting again, since the keys that it reads keep changing; give each key a timer by `step.schedule`";
    if (this.trouble !== why) this.instance.settings.warn(`the timer ${this.name} of ${this.instance.source} ${why}`);
    return this.report("conflicts", why);
  }

  /** The bus is told only the cause, since an error's text may hold personal values. */
  private async report(cause: "error" | "refused" | "conflicts", why: string): Promise<void> {
    this.trouble = why;
    if (performance.now() < this.reportedAt + REPORT_EVERY_MS) return;
    this.reportedAt = performance.now();
    const report = { id: newId(), type: "$TickFailed", key: `$ticks/${this.instance.source}`, data: { timer: this.name, cause } };
    // The timer goes on without its report, as when the bus has no space for it.
    await this.instance.publish([report], { heads: [] }, this.stopped.signal).catch(() => {});
  }
}
