/**
 * Makes the calls of one service to one outside.
 *
 * To the bus it is a service of its own, which keeps the delivery of a requested call until it has the outcome. So an outside that
 * is down fails no handler and parks no key.
 */

import { setTimeout as sleep } from "node:timers/promises";

import { type Outcome, type Requested, answered, check } from "./calls.js";
import { Definition } from "./definition.js";
import { type Event, markOf } from "./events.js";
import { CALL_REQUESTED, FACT, digest } from "./ids.js";
import { Instance, type Options } from "./instance.js";
import type { Delivery } from "./lanes.js";
import type { Settings } from "./link.js";
import type { Outside, Reply } from "./outside.js";
import { timerMs, unlessAborted } from "./waiting.js";

const [PAUSE_FIRST_MS, PAUSE_MAX_MS] = [200, 30_000];
// A courier that is asked to end waits so long for answers, so that a release seldom repeats a call.
const DRAIN_MAX_MS = 2000;
// The most credit that a bus gives by default.
const ATTEMPTS_KEPT_MAX = 1024;

export class Courier extends Instance<null> {
  /** The latest attempt of each call outlasts its delivery, since the event may come again. */
  private readonly attempts = new Map<string, Promise<Reply>>();

  constructor(name: string, private readonly outside: Outside, options: Options, settings: Settings) {
    const own = { start: "beginning", rebuild: false, handlingMaxMs: Infinity, drainMaxMs: DRAIN_MAX_MS } as const;
    super(new Definition(name, () => null, settings.warn), { ...options, ...own }, { ...settings, numbers: "native" });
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

  protected override async handle(delivery: Delivery): Promise<void> {
    await super.handle(delivery);
    this.attempts.delete(markOf(delivery.event).join());
  }

  private async call(event: Event<string, Requested>, signal: AbortSignal): Promise<Outcome> {
    const [mark, { deadline_ms, retry_on = [] }] = [markOf(event).join(), event.data.call];
    const isForgotten = event.attributes?.forgotten?.split(",").some((field) => !field.startsWith("call.about"));
    // The wall clock is asked once. If it is wrong, the deadline is still between now and its whole length.
    const deadline = performance.now() + deadline_ms - Math.max(0, Date.now() - event.time / 1000);
    for (let pause = PAUSE_FIRST_MS; this.attempts.has(mark) || !isForgotten; pause = Math.min(2 * pause, PAUSE_MAX_MS)) {
      const reply = await unlessAborted(signal, this.attempts.get(mark) ?? this.begin(event, mark));
      const { status, retryAfterMs } = reply;
      if (status && status < 500 && ![408, 425, 429, ...retry_on].includes(status)) {
        // The body may repeat the values.
        return isForgotten ? { status, body: "", error: "its personal values were forgotten" } : reply;
      }
      this.attempts.delete(mark);
      const [why, left, failed] = [status ? `status ${status}` : reply.error, deadline - performance.now(), `a call of ${this.source} for ${event.key} failed`];
      if (left <= retryAfterMs) {
        this.settings.warn(`${failed}, and its deadline allows no other attempt: ${why}`);
        return { body: "", error: `no final answer before the deadline; last: ${why}` };
      }
      const wait = Math.ceil(Math.min(Math.max(pause * (0.5 + Math.random() / 2), retryAfterMs), left));
      this.settings.warn(`${failed}, and is repeated in ${wait} ms: ${why}`);
      await sleep(timerMs(wait), undefined, { signal });
    }
    return { body: "", error: "its personal values were forgotten, so it is not sent; an earlier attempt may have taken effect" };
  }

  private begin({ id, data, attributes }: Event<string, Requested>, mark: string): Promise<Reply> {
    check(data);
    const key = data.call.request.idempotency_key || attributes?.[FACT] || digest([id], [1n, 2n]);
    const attempt = this.outside.attempt({ ...data.call.request, idempotency_key: key }, data.call.timeout_ms);
    if (this.attempts.set(mark, attempt).size > ATTEMPTS_KEPT_MAX) this.attempts.delete(this.attempts.keys().next().value as string);
    return attempt;
  }
}
