/**
 * The states of keys at one position of the log, while the cache goes on to later ones.
 *
 * - The position is an end of the log that the bus reports after the snapshot was opened. So it is the end of a commit.
 * - Until it is known, deliveries of watched keys are not folded. So no state is beyond it then.
 * - From then on, a watched key's state is copied before the first later event is folded. So no write makes a reader begin again.
 * - A state that is not copied is folded anew from the log, up to its version.
 */

import { copyOf } from "./copies.js";
import type { Known } from "./step.js";

// Copies of states that nobody has asked for yet. A step may run for minutes, and watches all keys.
const SPARE_BYTES_MAX = 32 << 20;

export const NOT_COPIED = Symbol("not copied");

export type Kept<State> = Known<State | typeof NOT_COPIED>;

export class Snapshot<State> {
  position?: number;
  /** It was closed, or the states have another generation. */
  isVoid = false;
  readonly kept = new Map<string, Kept<State>>();
  private spareBytes = 0;

  /** Without keys, it watches all. */
  constructor(private readonly keys?: ReadonlySet<string>) {}

  watches(key: string): boolean {
    return this.keys?.has(key) ?? true;
  }

  /** `position` is that of the event that is about to be folded into `known`. */
  beforeFold(key: string, position: number, known: Known<State>, weight: number): void {
    if (this.position === undefined || position <= this.position || this.kept.has(key) || !this.watches(key)) return;
    this.spareBytes += weight;
    this.keep(key, known, this.spareBytes <= SPARE_BYTES_MAX);
  }

  /** A fold may change a state in place, so readers get a copy. */
  keep(key: string, { state, version, since }: Known<State>, copies = true): Kept<State> {
    const kept: Kept<State> = { state: NOT_COPIED, version, since, through: this.position ?? 0 };
    try {
      if (copies) kept.state = copyOf(state);
    } catch {
      // A state may hold what cannot be copied, such as a private field.
    }
    this.kept.set(key, kept);
    return kept;
  }
}
