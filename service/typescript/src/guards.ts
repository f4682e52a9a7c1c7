/**
 * What a batch demands beyond the expectations of its events.
 *
 * A state depends only on the types that are folded, so a step limits its demands to those. A step that has read events may depend on any
 * type, and demands its keys whole.
 */

import { AsyncLocalStorage } from "node:async_hooks";

import type { Head } from "./frames.js";

// A step with more guards fails, so further ones need not be kept. Work that outlives its step may read for ever.
const GUARDS_MAX = 1024;

export interface Guards {
  heads: Head[];
  /** The guards and expectations of these keys count only events of these types. */
  only?: { keys: string[]; types: string[] };
}

// Following steps through their promises slows the whole process, so it begins with the first read that may be a step's.
let running: AsyncLocalStorage<Reach> | undefined;
// The steps that began before that, and still run.
const unfollowed = new Set<Reach>();

/** What a step has read past its own methods. */
export class Reach {
  /** Whether every event of the step's keys counts. */
  isWhole = false;
  /** A state was read through the service while the step ran unfollowed, so it must run again. */
  mayLackGuards = false;
  /** The keys whose states it has read through its service, with the first versions that it saw. */
  readonly states = new Map<string, number>();

  constructor(readonly service: string) {}

  noteState(key: string, version: number): void {
    if (!this.states.has(key) && this.states.size <= GUARDS_MAX) this.states.set(key, version);
  }

  /** Runs a step's function, and finds out what it reads. */
  async watch(work: () => unknown): Promise<unknown> {
    if (running) return running.run(this, work);
    unfollowed.add(this);
    try {
      return await work();
    } finally {
      unfollowed.delete(this);
    }
  }
}

/** To be called when such a read begins. Returns the step that makes it, if that is known. */
export function readerOfState(service: string): Reach | undefined {
  if (unfollowed.size > 0) running ??= new AsyncLocalStorage();
  const reach = running?.getStore();
  if (!reach) for (const it of unfollowed) it.mayLackGuards ||= it.service === service;
  return reach?.service === service ? reach : undefined;
}

export function noteReadOfEvents(): void {
  running ??= new AsyncLocalStorage();
  const reach = running.getStore();
  for (const it of reach ? [reach] : unfollowed) it.isWhole = true;
}
