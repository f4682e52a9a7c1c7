/**
 * How many attempts a courier may make: in a second, and at once.
 *
 * Attempts are spaced evenly, and idle time earns no burst, since outsides count in windows that we do not know.
 */

import { timerMs } from "./waiting.js";

// Less than one attempt a day.
const RATE_MIN = 0.00001;
// The most credit that a bus gives by default.
const AT_ONCE_MAX = 1024;

export interface PaceOptions {
  /** The most attempts that this instance begins in a second. By default there is no limit. */
  rate?: number;
  /** The most attempts that this instance has under way. The default is its `credit`. */
  atOnce?: number;
}

export function flawOfPace({ rate = RATE_MIN, atOnce = 1 }: PaceOptions): string | undefined {
  if (!Number.isFinite(rate) || rate < RATE_MIN) return `its rate is out of range; give the attempts in a second, ${RATE_MIN} or more`;
  if (!Number.isInteger(atOnce) || atOnce < 1 || atOnce > AT_ONCE_MAX) {
    return `its number of calls at once is out of range; choose between 1 and ${AT_ONCE_MAX}`;
  }
}

export class Pace {
  private readonly line = new Set<() => void>();
  private underWay = 0;
  private next = -Infinity;
  private timer?: NodeJS.Timeout;

  constructor(private readonly options: PaceOptions) {}

  /** Waits in line, until it is aborted or the time is over. If it is true, an attempt counts as under way until `leave`. */
  admits(withinMs: number, signal: AbortSignal): Promise<boolean> {
    signal.throwIfAborted();
    return new Promise((resolve) => {
      const end = (isAdmitted: boolean) => {
        this.line.delete(admit);
        clearTimeout(late);
        signal.removeEventListener("abort", giveUp);
        resolve(isAdmitted);
      };
      const [admit, giveUp] = [() => end(true), () => end(false)];
      const late = setTimeout(giveUp, timerMs(Math.max(withinMs, 0)));
      signal.addEventListener("abort", giveUp);
      this.line.add(admit);
      this.advance();
    });
  }

  leave(): void {
    this.underWay--;
    this.advance();
  }

  private advance(): void {
    const { rate = Infinity, atOnce = Infinity } = this.options;
    clearTimeout(this.timer);
    for (const admit of this.line) {
      if (this.underWay >= atOnce) return;
      const earlyMs = this.next - performance.now();
      if (earlyMs > 0) {
        this.timer = setTimeout(() => this.advance(), Math.ceil(earlyMs)).unref();
        return;
      }
      this.underWay++;
      this.next = performance.now() + 1000 / rate;
      admit();
    }
  }
}
