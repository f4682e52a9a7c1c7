/**
 * When a courier gives its calls back: it was asked to end, or an operator has paused it.
 *
 * - It then begins no attempt. A call that waits for its turn, or between attempts, stops waiting.
 * - The bus asks for the calls behind its last delivery. That holds until the next one.
 * - A courier that ends does not wait to be asked, and does not resume.
 */

import { Latch, within } from "./waiting.js";

// A bus that hangs or is cut off does not ask.
const ASKED_WITHIN_MS = 1000;

/** Ends the work on a call that has no attempt under way. */
export class GiveBack extends Error {}

export class Recall {
  isLeaving = false;
  private asked = new Latch();
  private readonly waits = new Set<AbortController>();

  noteRequest(): void {
    this.asked.open();
    this.interrupt();
  }

  noteDelivery(): void {
    if (this.asked.isOpen) this.asked = new Latch();
  }

  leave(): void {
    this.isLeaving = true;
    this.interrupt();
  }

  /** Waits until the bus says that no delivery follows. */
  async lastDelivery(): Promise<void> {
    await within(ASKED_WITHIN_MS, () => new Error(), () => this.asked.opened).catch(() => {});
  }

  /** Throws `GiveBack` if the calls are recalled. */
  check(): void {
    if (this.isLeaving || this.asked.isOpen) throw new GiveBack();
  }

  /** Gives a wait a signal that a recall aborts too. If the wait then rejects, this rejects with `GiveBack`. */
  async interrupting<T>(signal: AbortSignal, wait: (signal: AbortSignal) => Promise<T>): Promise<T> {
    signal.throwIfAborted();
    this.check();
    const either = new AbortController();
    const abort = () => either.abort(signal.reason);
    signal.addEventListener("abort", abort);
    this.waits.add(either);
    try {
      return await wait(either.signal);
    } catch (error) {
      throw either.signal.reason ?? error;
    } finally {
      signal.removeEventListener("abort", abort);
      this.waits.delete(either);
    }
  }

  private interrupt(): void {
    for (const wait of this.waits) wait.abort(new GiveBack());
  }
}
