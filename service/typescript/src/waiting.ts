/** Waiting that can be given up. */

/** Items in order, for one reader. */
export class Queue<T> {
  private readonly items: T[] = [];
  private wake?: () => void;

  put(item: T): void {
    this.items.push(item);
    this.wake?.();
  }

  async take(): Promise<T> {
    while (this.items.length === 0) await new Promise<void>((resolve) => (this.wake = resolve));
    return this.items.shift() as T;
  }
}

/** Something that happens once. */
export class Latch {
  isOpen = false;
  private resolve = (): void => {};
  readonly opened = new Promise<void>((resolve) => (this.resolve = resolve));

  open(): void {
    this.isOpen = true;
    this.resolve();
  }
}

/** The result of some work, or an error after so many milliseconds. The work then sees its signal aborted. */
export async function within<T>(ms: number, late: () => Error, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  let timer: NodeJS.Timeout | undefined;
  const tooLate = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      const error = late();
      reject(error);
      controller.abort(error);
    }, timerMs(ms));
  });
  try {
    return await Promise.race([work(controller.signal), tooLate]);
  } finally {
    clearTimeout(timer);
  }
}

/** The result of some work, unless the signal is aborted first. The work goes on. */
export async function unlessAborted<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
  let abort = (): void => {};
  const aborted = new Promise<never>((_, reject) => (abort = () => reject(signal.reason as Error)));
  if (signal.aborted) abort();
  signal.addEventListener("abort", abort);
  try {
    return await Promise.race([aborted, work]);
  } finally {
    signal.removeEventListener("abort", abort);
  }
}

/** Node takes a longer time for one millisecond. */
export function timerMs(ms: number): number {
  return Math.min(ms, 2 ** 31 - 1);
}
