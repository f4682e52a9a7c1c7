/**
 * What a batch demands beyond the expectations of its events.
 *
 * A state depends only on the types that are folded, so a step limits its demands to those. A step that has read events may depend on any
 * type, and demands its keys whole.
 */

import { AsyncLocalStorage } from "node:async_hooks";

import type { Head } from "./frames.js";
import type { Reads } from "./reads.js";

// A step with more guards fails, so further ones need not be kept. Work that outlives its step may read for ever.
const GUARDS_MAX = 1024;

export interface Guards {
  heads: Head[];
  /** The guards and expectations of these keys count only events of these types. */
  only?: { keys: string[]; types: string[] };
}

// That of the step whose function runs, also in the work that it has started.
const running = new AsyncLocalStorage<Reach>();

/** What a step has read past its own methods. */
export class Reach {
  /** Whether every event of the step's keys counts. */
  isWhole = false;
  /** The keys whose states it has read through its service, with the first versions that it saw. */
  readonly states = new Map<string, number>();

  /** Its reads through the service go through `reads`, too. A fixture's step has none. */
  constructor(readonly service: string, readonly reads?: Reads<unknown>) {}

  noteState(key: string, version: number): void {
    if (!this.states.has(key) && this.states.size <= GUARDS_MAX) this.states.set(key, version);
  }

  /** Runs a step's function, and finds out what it reads. */
  watch(work: () => Promise<void>): Promise<void> {
    return running.run(this, work);
  }
}

/** The step of this service that makes the present call, if any. */
export function readerOfState(service: string): Reach | undefined {
  const reach = running.getStore();
  return reach?.service === service ? reach : undefined;
}

export function noteReadOfEvents(): void {
  const reach = running.getStore();
  if (reach) reach.isWhole = true;
}
