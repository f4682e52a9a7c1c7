/**
 * The bus's wall clock, as a courier knows it. That clock has dated the calls, so only it can tell their ages.
 *
 * - Each delivery says when the bus has sent it. From there, the monotonic clock counts on.
 * - If the courier's own wall clock shows more, either that is wrong, or the delivery is stale, as after a suspension. Where it
 *   matters, the courier gives the call back. A lead that is still there at its next delivery is a wrong clock.
 * - The bus leaves its time out of a call whose attributes are full. Then the courier's own wall clock counts.
 */

import type { Event } from "./events.js";

const DELIVERED = "dacapodelivered";
// Attributes up to this size leave room for it.
const ROOMY_BYTES_MAX = 65_000;
// One answer settles all questions, so further ones need not be kept.
const QUESTIONS_MAX = 1024;

/** Times are in milliseconds since 1970. */
export class BusClock {
  /** The bus's time less the monotonic one. */
  private offsetMs?: number;
  /** By so much the own wall clock is known to be ahead. */
  private leadMs = 0;
  /** The positions of the calls that were given back, each with the lead that seemed to be there. */
  private readonly questions = new Map<number, number>();

  hear(call: Event): void {
    const told = timeIn(call, DELIVERED);
    if (told === undefined) {
      [this.offsetMs, this.leadMs] = [undefined, 0];
      return;
    }
    this.offsetMs = told - performance.now();
    this.leadMs = Math.min(this.questions.get(call.position) ?? this.leadMs, Date.now() - told);
    if (this.questions.has(call.position)) this.questions.clear();
  }

  now(): number {
    return this.offsetMs === undefined ? Date.now() : performance.now() + this.offsetMs;
  }

  ageMs({ time }: Event): number {
    return Math.max(0, this.now() - time / 1000);
  }

  /** The bus's time if the last delivery is stale. */
  atTheLatest(): number {
    return Date.now() - this.leadMs;
  }

  /** Notes that this call is given back to learn the time. */
  askAgain({ position }: Event): void {
    if (this.questions.size < QUESTIONS_MAX) this.questions.set(position, Date.now() - this.now());
  }
}

/** Whether a delivered call lacks the bus's time, although its attributes have room for it. */
export function isFromOldBus({ attributes = {} }: Event): boolean {
  return !(DELIVERED in attributes) && Buffer.byteLength(Object.entries(attributes).flat().join("")) <= ROOMY_BYTES_MAX;
}

export function timeIn({ attributes }: Event, name: string): number | undefined {
  const microseconds = attributes?.[name] ?? "";
  return /^\d+$/.test(microseconds) ? Number(microseconds) / 1000 : undefined;
}
