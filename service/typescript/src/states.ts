/** The state of each key, as a fold over its events. It is only a cache: the log has all that it is made of. */

import type { Event } from "./events.js";

export const KEYS_MAX = 100_000;

/** A state that has all events of its key up to a version. */
export interface Known<State> {
  state: State;
  version: number;
}

export class States<State> {
  readonly known = new Map<string, Known<State>>();

  constructor(
    readonly initial: () => State,
    readonly folds = new Map<string, (state: State, event: Event) => State>(),
  ) {}

  get(key: string): Known<State> {
    return this.known.get(key) ?? { state: this.initial(), version: 0 };
  }

  /** Applies those events that a state does not have yet, and keeps it. One whose fold fails is not kept. */
  advance(key: string, known: Known<State>, events: Event[], version: number): Known<State> {
    this.known.delete(key);
    for (const event of events) {
      const fold = this.folds.get(event.type);
      if (fold && event.version > known.version) [known.state, known.version] = [fold(known.state, event), event.version];
    }
    known.version = Math.max(known.version, version);
    this.known.set(key, known);
    if (this.known.size > KEYS_MAX) this.known.delete(this.known.keys().next().value as string);
    return known;
  }
}
