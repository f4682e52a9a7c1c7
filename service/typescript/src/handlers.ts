/** Runs the user's handlers: one of a key at a time, each within its time, and so that the loop turns between those that block. */

import { setImmediate } from "node:timers";

import { Latch, unlessAborted, within } from "./waiting.js";

// When handlers have kept the loop for so long, the others wait for its next turn.
export const SLICE_MS = 20;

export class Handlers {
  /** A handler stays here until it has ended, also if it ignores its signal. */
  private readonly running = new Map<string, Promise<unknown>>();
  /** A handler runs, and has not yet returned its promise. */
  private isCalling = false;
  private slice?: { began: number; ended: Latch };
  private paced: Promise<unknown> = Promise.resolve();

  constructor(private readonly handlingMaxMs: number) {}

  get areIdle(): boolean {
    return this.running.size === 0 && !this.isCalling;
  }

  /** Rejects as the handler does. If the signal is aborted or the handler is late, it does not wait for it. */
  async run(key: string, signal: AbortSignal, handler: () => Promise<unknown>): Promise<void> {
    const former = this.running.get(key);
    if (former) await this.inTime(signal, former, `an earlier handler of ${key} has not ended; let it end when \`step.signal\` is aborted`);
    await this.pace();
    signal.throwIfAborted();
    const [handling, clear] = [this.call(handler), () => this.running.delete(key)];
    this.running.set(key, handling.then(clear, clear));
    await this.inTime(signal, handling, `its handler has taken more than ${this.handlingMaxMs} ms`);
  }

  /** To be awaited before the user's code runs. Those who wait go on one by one, so each sees the time of those before it. */
  pace(): Promise<unknown> {
    return (this.paced = this.paced.then(async () => {
      if (this.slice && performance.now() > this.slice.began + SLICE_MS) await this.slice.ended.opened;
      if (this.slice && !this.slice.ended.isOpen) return;
      const { ended } = (this.slice = { began: performance.now(), ended: new Latch() });
      setImmediate(() => ended.open());
    }));
  }

  private call(handler: () => Promise<unknown>): Promise<unknown> {
    this.isCalling = true;
    try {
      return handler();
    } finally {
      this.isCalling = false;
    }
  }

  private inTime(signal: AbortSignal, work: Promise<unknown>, late: string): Promise<unknown> {
    return within(this.handlingMaxMs, () => new Error(late), () => unlessAborted(signal, work));
  }
}
