/**
 * The reads that a step's function has begun and not awaited, as in `forEach(async …)`. The step waits for them, so that it commits whole.
 *
 * - It waits while a read is open, and then for one turn of the loop, in which the callers emit or begin the next read.
 * - It waits however long a read takes. `PendingWork` waits for other work, and only briefly.
 * - If a read fails meanwhile, the step fails. So it does at an unhandled rejection, since that may be the error of a caller.
 */

import timers from "node:timers";

// A test may replace the timers later.
const { setImmediate } = timers;

export class OpenReads {
  private readonly open = new Set<Promise<unknown>>();
  private begun = 0;
  private awaited = 0;

  async track<T>(read: Promise<T>): Promise<T> {
    this.begun++;
    this.open.add(read);
    try {
      const value = await read;
      // A read from memory must still be open when a function that has not awaited it is seen to return.
      await Promise.resolve();
      return value;
    } finally {
      this.open.delete(read);
    }
  }

  /** To be awaited when the function has returned. */
  async settled(): Promise<void> {
    const rejections: unknown[] = [];
    const note = (reason: unknown) => rejections.push(reason);
    // Without a listener of the program's own, Node ends the process, and nothing is committed.
    if (this.open.size > 0 && process.listenerCount("unhandledRejection") > 0) process.on("unhandledRejection", note);
    try {
      while (this.awaited < this.begun) {
        this.awaited = this.begun;
        await Promise.all(this.open);
        await new Promise((resolve) => setImmediate(resolve));
      }
    } finally {
      process.off("unhandledRejection", note);
    }
    if (rejections.length > 0) throw rejections[0];
  }
}
