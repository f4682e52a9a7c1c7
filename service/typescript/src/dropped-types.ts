/**
 * The types that other releases of a service fold, and this one does not. A key with such an event has no state.
 *
 * The bus records what each release folds, and says so in its `welcome`. It disconnects the instances when that record grows.
 */

import { Unanswered, type Warn } from "./errors.js";
import type { Event } from "./events.js";
import type { Welcome } from "./frames.js";
import { Pause } from "./lanes.js";

const ADVICE = "fold that type too, or name it in `retired`";
// The pause of a delivery doubles with each attempt, between these.
const [PAUSE_FIRST_MS, PAUSE_MAX_MS] = [100, 600_000];

/** Another release may have the state. So a request can be repeated, and a delivery is given back. */
export class KeyRefused extends Unanswered {
  pause(attempt: number): Pause {
    return new Pause(Math.min(PAUSE_FIRST_MS * 2 ** (attempt - 1), PAUSE_MAX_MS), this.message, false);
  }
}

export class DroppedTypes {
  /** Sorted. */
  types: readonly string[] = [];
  private readonly warnedOf = new Set<string>();

  constructor(private readonly service: string, private readonly warn: Warn) {}

  /** `known` are the types that this release folds, or has retired. */
  learn({ folded }: Welcome, known: readonly string[]): void {
    const lacking = (types: string[]) => [...new Set(types)].filter((type) => !known.includes(type)).sort();
    this.types = lacking(Object.values(folded?.folds ?? {}).flat());
    for (const type of this.types) {
      this.warnOnce(type, `does not fold ${type}, which another of its releases folds, so it refuses the keys with such events`);
    }
    for (const type of lacking(folded?.unknown ?? [])) {
      this.warnOnce(type, `does not take ${type}, which a former release took; if that folded it, the states lack those events`);
    }
  }

  refusal({ key, type }: Event): KeyRefused {
    return new KeyRefused(`${key} holds ${type}, which this release of ${this.service} does not fold; ${ADVICE}`);
  }

  private warnOnce(type: string, fact: string): void {
    if (!this.warnedOf.has(type)) this.warn(`${this.service} ${fact}; ${ADVICE}`);
    this.warnedOf.add(type);
  }
}
