/** Timers for keys: the data of the events by which a step asks the bus to set or cancel one. */

import { NAME_RULE, isName } from "./events.js";
import { checkWrittenKey } from "./invalid-keys.js";

export const [SET, CANCELLED] = ["$TimerSet", "$TimerCancelled"];
// The end of the year 9999. A later time was given in the wrong unit.
const TIME_MAX_MS = 253_402_300_800_000;

/** When a scheduled event is due: so long after the commit, or at a time. `name` is the event's type by default. */
export type Due = { name?: string } & ({ afterMs: number; at?: never } | { at: Date; afterMs?: never });

export interface SetTimer {
  name: string;
  type: string;
  /** In microseconds since 1970. */
  at?: bigint;
  after_ms?: number;
  data: unknown;
}

/** Throws if a bus would refuse it. */
export function setting(type: string, key: string, data: unknown, { name = type, afterMs, at }: Partial<Due> = {}): SetTimer {
  checkWrittenKey(key);
  checkNames({ type, name });
  if ((afterMs === undefined) === (at === undefined)) throw new TypeError(`the timer ${name} needs one time; give either \`afterMs\` or \`at\``);
  // A late handler may compute a delay below zero.
  if (afterMs !== undefined) return { name, type, after_ms: afterMs < 0 ? 0 : Math.ceil(checkedDelay(afterMs)), data: data ?? null };
  if (!(at instanceof Date && at.getTime() <= TIME_MAX_MS)) throw new RangeError(`${String(at)} is no time of a timer; give a \`Date\` before the year 10000`);
  return { name, type, at: BigInt(Math.max(at.getTime(), 0)) * 1000n, data: data ?? null };
}

export function cancelling(key: string, name: string): { name: string } {
  checkWrittenKey(key);
  checkNames({ name });
  return { name };
}

export function checkedDelay(ms: number): number {
  if (!isInRange(ms)) throw new RangeError(`a delay of ${ms} ms is out of range; give a number of 0 or more, to end before the year 10000`);
  return ms;
}

function checkNames(names: Record<string, string>): void {
  for (const [what, name] of Object.entries(names)) {
    if (!isName(name)) throw new TypeError(`"${name}" cannot be the ${what} of a timer; ${NAME_RULE}`);
    if (what !== "name" && name.startsWith("$")) {
      throw new TypeError(`"${name}" cannot be the ${what} of a timer, since \`$\` is reserved for the bus; choose another`);
    }
  }
}

function isInRange(ms: number): boolean {
  return typeof ms === "number" && ms >= 0 && ms <= TIME_MAX_MS;
}
