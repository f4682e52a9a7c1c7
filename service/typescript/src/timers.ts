/** Timers: an interval is a request of the instance to itself, whose answer must be the first event of a key of its own. */

import { setTimeout as sleep } from "node:timers/promises";

import { type Decisions, Outdated, Request } from "./decisions.js";
import type { Timer } from "./definition.js";
import { Inconsistent, Refused } from "./errors.js";
import { newId } from "./events.js";
import { unlessAborted, within } from "./waiting.js";

// The wall clock may jump, so it is looked at so often.
const LOOK_EVERY_MS = 1000;
const HELD = "timers have no effect";

/** Runs a timer until the signal is aborted. */
export async function keep<State>(decisions: Decisions<State>, name: string, timer: Timer<State>, stopped: AbortSignal): Promise<void> {
  const { source, link, options, settings } = decisions.instance;
  const late = () => new Error(`it has taken more than ${options.handlingMaxMs} ms`);
  for (let [done, wasHeld] = ["", false]; !stopped.aborted && !link.failure; ) {
    const nowUs = Date.now() * 1000;
    const interval = Math.floor(nowUs / timer.everyUs);
    // What has taken effect in this interval may have gone with a former log.
    const due = `${interval} ${decisions.instance.replacements}`;
    if (due === done || !link.isUsable) {
      await sleep(Math.min((timer.everyUs - (nowUs % timer.everyUs)) / 1000, LOOK_EVERY_MS), undefined, { signal: stopped }).catch(() => {});
      continue;
    }
    const ticking = new AbortController();
    try {
      await within(options.handlingMaxMs, late, () => unlessAborted(stopped, tick(decisions, name, timer, interval, ticking.signal)));
    } catch (error) {
      ticking.abort();
      if (stopped.aborted || !link.isUsable) continue;
      const isHeld = error instanceof Refused && error.message.includes(HELD);
      if (!isHeld) settings.warn(`the timer ${name} of ${source} fails; it is called again in its next interval`, error);
      else if (!wasHeld) settings.warn(error.message);
      wasHeld ||= isHeld;
    }
    done = due;
  }
}

function tick<State>(decisions: Decisions<State>, name: string, timer: Timer<State>, interval: number, signal: AbortSignal): Promise<void> {
  const [request, time] = [new Request(decisions.instance.source, `timer ${name}`, String(interval)), interval * timer.everyUs];
  return decisions.turn().during(async (turn) => {
    while ((await decisions.instance.read(request.key, 0, [], signal)).version === 0) {
      const step = await turn.step(async () => decisions.step(signal).take((step) => timer.handler({ timer: name, time }, step)));
      if (step.events.length === 0 && step.read.size === 0) return;
      const { events, guards } = step.demands(newId());
      try {
        await decisions.commit({ events: [...events, request.answer(step)].map((it) => ({ ...it, correlation: request.correlation })), guards }, signal);
        return;
      } catch (error) {
        if (!(error instanceof Inconsistent || error instanceof Outdated)) throw error;
      }
    }
  });
}
