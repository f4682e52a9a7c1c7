/**
 * What a batch demands beyond the expectations of its events.
 *
 * A state depends only on the types that are folded, so a step limits its demands to those. A step that has read events may depend on any
 * type, and demands its keys whole.
 */

import { AsyncLocalStorage } from "node:async_hooks";

import type { Head } from "./frames.js";
import type { PendingWork } from "./pending-work.js";
import type { Reads } from "./reads.js";
import type { Replay } from "./replay.js";
import type { Known } from "./step.js";

// A step with more guards fails, so further ones need not be kept. Work that outlives its step may read for ever.
const GUARDS_MAX = 1024;

export interface Guards {
  heads: Head[];
  /** The guards and expectations of these keys count only events of these types. */
  only?: { keys: string[]; types: string[] };
}

// That of the step whose function runs, also in the work that it has started.
const running = new AsyncLocalStorage<Reach | undefined>();

/** What a step has read and begun past its own methods. */
export class Reach {
  /** Whether every event of the step's keys counts. */
  isWhole = false;
  /** The keys whose states it has read through its service, with the first versions that it saw. */
  readonly states = new Map<string, number>();
  /** That of the present run of its function. */
  work?: PendingWork;
  /** It is there while a campaign runs the step more than once. */
  replay?: Replay;

  /** Its reads through the service go through `reads`, too. A fixture's step has none. */
  constructor(readonly service: string, readonly reads?: Reads<unknown>) {}

  noteState(key: string, version: number): void {
    if (!this.states.has(key) && this.states.size <= GUARDS_MAX) this.states.set(key, version);
  }

  /** Runs a step's function, and finds out what it reads. */
  watch<T>(work: () => T): T {
    return running.run(this, work);
  }

  /** Runs a read as the client's work. So the hooks that watch the step's own work spend no time on it. */
  apart<T>(read: () => Promise<T>): Promise<T> {
    const reading = outsideOfStep(read);
    this.work?.noteRead(reading);
    this.replay?.noteRead(reading);
    return reading;
  }

  /** Fetches the states of keys, unless an earlier run has. `how` tells the kinds of reads apart. */
  read<State>(how: string, keys: string[], fetch: () => Promise<Known<State>[]>): Promise<Known<State>[]> {
    return this.replay?.read(how, keys, fetch) ?? fetch();
  }
}

/** The step that makes the present call, if any. */
export function runningStep(): Reach | undefined {
  return running.getStore();
}

export function outsideOfStep<T>(work: () => T): T {
  return running.run(undefined, work);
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
