/**
 * Gives each run of a step the states, times and random numbers that its first run got, and notices if a run awaits anything else.
 *
 * A run awaits only its reads if each of its promises follows from its own ones or from a read, and is settled by the run's own code.
 */

import { promiseHooks } from "node:v8";

import { runningStep } from "./guards.js";
import type { States } from "./states.js";
import type { Known } from "./step.js";

/** The step that each promise belongs to. */
const owners = new WeakMap<object, Replay>();
/** The step whose function or continuation is on the stack. Callbacks of timers and of IO are in no step. */
let executing: Replay | undefined;
let stopHooks: (() => void) | undefined;
let openReplays = 0;

export class Replay {
  private hasOwnWork = false;
  private readonly reads = new WeakSet<object>();
  private readonly unsettled = new Set<object>();
  /** What each source has given, in order, and how much of that the present run has used. */
  private readonly recorded = new Map<string, { values: unknown[]; used: number }>();
  private latestRead: Promise<unknown> = Promise.resolve();

  constructor(private readonly states: Pick<States<unknown>, "copied">) {
    if (openReplays++ === 0) stopHooks = promiseHooks.createHook({ init: onInit, before: onBefore, after: onAfter, settled: onSettled }) as () => void;
  }

  /** Whether the runs so far have awaited nothing but their reads, and have left nothing pending. */
  get isRepeatable(): boolean {
    return !this.hasOwnWork && this.unsettled.size === 0;
  }

  /** Calls the step's function for another run. */
  begin<T>(call: () => T): T {
    for (const source of this.recorded.values()) source.used = 0;
    const outer = enter(this);
    try {
      const returned = call();
      if (typeof returned === "object" && returned !== null && "then" in returned) this.noteAwaited(returned);
      return returned;
    } finally {
      enter(outer);
    }
  }

  end(): void {
    if (--openReplays > 0) return;
    stopHooks?.();
    enter(undefined);
  }

  /** What a source gave at this point of an earlier run, or else a new value. */
  value<T>(name: string, produce: () => T): T {
    const source = this.recorded.get(name) ?? { values: [], used: 0 };
    this.recorded.set(name, source);
    if (source.used === source.values.length) source.values.push(produce());
    return source.values[source.used++] as T;
  }

  /** Reads end one by one in the order in which they began, so that concurrent parts of a step take the same turns in each run. */
  read<State>(how: string, keys: string[], fetch: () => Promise<Known<State>[]>): Promise<Known<State>[]> {
    const copied = (found: Known<State>[]) => Promise.all(found.map((known, n) => this.states.copied(keys[n] as string, known) as Promise<Known<State>>));
    const copies = this.value(JSON.stringify([how, keys]), () => fetch().then(copied)).then(copied);
    const ended = Promise.allSettled([copies, this.latestRead]).then(async ([{ status }]) => {
      if (status === "rejected") this.noteOwnWork();
      await new Promise((resolve) => process.nextTick(resolve));
    });
    this.latestRead = ended;
    return ended.then(() => copies);
  }

  noteRead(promise: object): void {
    this.reads.add(promise);
  }

  noteOwnWork(): void {
    this.hasOwnWork = true;
  }

  notePromise(promise: object, parent?: object): void {
    owners.set(promise, this);
    this.unsettled.add(promise);
    if (parent) this.noteAwaited(parent);
  }

  noteSettled(promise: object): void {
    if (this.unsettled.delete(promise) && executing !== this) this.noteOwnWork();
  }

  private noteAwaited(promise: object): void {
    if (owners.get(promise) !== this && !this.reads.has(promise)) this.noteOwnWork();
  }
}

/** Returns the step that was executing. */
function enter(replay: Replay | undefined): Replay | undefined {
  const outer = executing;
  executing = replay;
  return outer;
}

function onInit(promise: object, parent?: object): void {
  runningStep()?.replay?.notePromise(promise, parent);
}

function onBefore(promise: object): void {
  enter(owners.get(promise));
}

function onAfter(): void {
  enter(undefined);
}

function onSettled(promise: object): void {
  owners.get(promise)?.noteSettled(promise);
}
