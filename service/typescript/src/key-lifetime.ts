/**
 * When a call is too old to be sent again, since its outside forgets idempotency keys.
 *
 * - The *key lifetime* counts from the commit of the first call under the key that may have taken effect: this one, an earlier one
 *   of its event key, or one that the bus has marked it as repeating.
 * - An earlier call counts unless its response is a certain refusal. Only responses of one type are read: that of the call which asks.
 * - A call whose request was forgotten has no idempotency key. While its effect is unknown, it counts for its correlation.
 * - An attempt must arrive in time, so the last one begins a timeout before, but at least half of the lifetime is used.
 * - So with a key lifetime of 0, a call takes effect at most once. The bus then writes each attempt down before it begins.
 * - Without a key lifetime, any repeat may be too late. So a call that may have taken effect is held, until a release states one.
 * - The response waits twice as long for each earlier call, so a handler that asks again without end does not spin.
 */

import { timeIn } from "./bus-clock.js";
import { type Outcome, type Requested, effectOf } from "./calls.js";
import type { Client } from "./client.js";
import type { Event } from "./events.js";

/** The attribute that tells the simulator and `dacapo why` the lifetime, in milliseconds. */
export const KEY_LIFETIME = "dacapokeylifetime";
export const KEY_FORGOTTEN = "not sent again, since the external service may have forgotten its idempotency key";
export const LIFETIME_MISSING = "held, since it may have taken effect; state the external service's key lifetime";
/** A lifetime from here on means for ever. */
export const FOR_EVER_MS = 1e13;
export const REPEATS = "dacaporepeats";
const [RESPONSE_DELAY_FIRST_MS, RESPONSE_DELAY_MAX_MS] = [100, 600_000];
// A call that the bus has marked waits as if it had so many earlier ones, since its handler may take a new key each time.
const EARLIER_CALLS_IF_MARKED = 5;
// A shorter history costs little to read again.
const KEPT_FROM_CALLS = 16;
// Calls in all kept histories, which take about 100 MB then.
const KEPT_CALLS_MAX = 250_000;
// Stands before the correlation in the name of a forgotten request. No idempotency key has it.
const FORGOTTEN = "\n";

export type CallEvent = Event<string, Requested>;

/** The calls of one key that may have taken effect, with their versions and times. */
class History {
  read = 0;
  size = 0;
  /** The version of the first call with each idempotency key, refused or not. Forgotten requests share one entry. */
  private readonly firstUses = new Map<string, number>();
  private readonly calls = new Map<string, Map<number, number>>();
  private readonly unanswered = new Map<string, { name: string; version: number }>();

  add(event: Event, callType: string): void {
    const { id, version } = event;
    this.read = version;
    if (event.type === callType) {
      const name = nameOf(event);
      const key = name.startsWith(FORGOTTEN) ? FORGOTTEN : name;
      if (!this.firstUses.has(key)) this.firstUses.set(key, version);
      this.size++;
      const alike = this.calls.get(name) ?? new Map<number, number>();
      this.calls.set(name, alike.set(version, timeIn(event, REPEATS) ?? event.time / 1000));
      this.unanswered.set(id, { name, version });
      return;
    }
    const cause = event.causation ?? "";
    const call = this.unanswered.get(cause);
    this.unanswered.delete(cause);
    if (!call || !event.data) return;
    const effect = effectOf(event.data as Outcome);
    if (effect === "refused" || (effect === "done" && call.name.startsWith(FORGOTTEN))) this.calls.get(call.name)?.delete(call.version);
  }

  /** Whether a call before this version has this idempotency key, or a forgotten one. */
  mayHaveUsed(key: string, before: number): boolean {
    return [key, FORGOTTEN].some((name) => (this.firstUses.get(name) ?? before) < before);
  }

  /** The times of the calls that this one repeats. */
  before(call: Event): number[] {
    const alike = [nameOf(call), FORGOTTEN + call.correlation].flatMap((name) => [...(this.calls.get(name) ?? [])]);
    return alike.filter(([version]) => version < call.version).map(([, time]) => time);
  }
}

/** Long histories are kept, so that each further call of a busy key reads only what is new. */
export class Histories {
  private readonly kept = new Map<string, History>();
  private size = 0;

  constructor(private readonly client: Client) {}

  /** The history of a call's key, brought up to date. What was read is kept also if this is aborted. */
  async of(call: CallEvent, signal: AbortSignal): Promise<History> {
    const name = `${call.key}\n${call.data.answer}`;
    const history = this.take(name);
    try {
      for (;;) {
        signal.throwIfAborted();
        const { events, hasMore } = await this.client.page(call.key, history.read, [call.type, call.data.answer]);
        for (const event of events) history.add(event, call.type);
        if (!hasMore) return history;
      }
    } finally {
      this.keep(name, history);
    }
  }

  private take(name: string): History {
    const history = this.kept.get(name) ?? new History();
    this.kept.delete(name);
    this.size -= history.size;
    return history;
  }

  private keep(name: string, history: History): void {
    if (history.size < KEPT_FROM_CALLS || this.kept.has(name)) return;
    this.kept.set(name, history);
    this.size += history.size;
    while (this.size > KEPT_CALLS_MAX) this.take(this.kept.keys().next().value as string);
  }
}

/** Infinite if there is none. Keys mean nothing in a request that only reads. */
export function firstPossibleEffect(call: CallEvent, mayHaveActed: boolean, earlier: number[]): number {
  if (onlyReads(call.data)) return Infinity;
  const own = Math.min(mayHaveActed ? call.time / 1000 : Infinity, timeIn(call, REPEATS) ?? Infinity);
  return earlier.reduce((first, time) => Math.min(first, time), own);
}

export function onlyReads({ call }: Requested): boolean {
  return ["GET", "HEAD", "OPTIONS", "TRACE"].includes(call.request.method);
}

export function usablePartMs(lifetimeMs: number, { data }: CallEvent): number {
  return lifetimeMs - Math.min(data.call.timeout_ms, lifetimeMs / 2);
}

export function responseDelayMs(call: Event, earlierCalls: number): number {
  const doublings = Math.max(earlierCalls, call.attributes?.[REPEATS] ? EARLIER_CALLS_IF_MARKED : 0);
  return Math.min(RESPONSE_DELAY_FIRST_MS * (2 ** doublings - 1), RESPONSE_DELAY_MAX_MS);
}

export function lineToAdd(outside: string): string {
  return (
    `${outside} has no key lifetime, so a call that may have taken effect is held instead of repeated; say how long it remembers an ` +
    `idempotency key: \`outside("${outside}", …, { keyLifetimeMs: 86_400_000 })\`. 0 means that it has no such keys, and 1e13 for ever`
  );
}

export function flawOfLifetime(lifetimeMs?: number): string | undefined {
  if (lifetimeMs === undefined || (Number.isFinite(lifetimeMs) && lifetimeMs >= 0)) return undefined;
  return `its keyLifetimeMs is ${lifetimeMs}; give a number of milliseconds, such as 86_400_000 for a day`;
}

function nameOf({ data, correlation }: Event): string {
  const request = (data as Partial<Requested> | null)?.call?.request;
  return request?.path ? (request.idempotency_key ?? "") : FORGOTTEN + correlation;
}
