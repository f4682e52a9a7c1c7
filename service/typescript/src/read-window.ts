/** How many reads may be in flight. The size of a page is known only when it comes, so the latest pages stand for the next. */

import { MESSAGE_BYTES_MAX } from "./frames.js";

// Half of what a bus allows by default. Further reads wait here in order; at the bus, later ones would take their places.
const READS_OPEN_MAX = 128;
// Eight pages of the largest size.
const READS_BYTES_MAX = 32 << 20;

export class ReadWindow {
  private readonly waiting: (() => void)[] = [];
  private open = 0;
  private pageBytes = MESSAGE_BYTES_MAX;

  /** A large page narrows the window at once. Some twenty small ones open it fully. */
  async run<Page extends { messageBytes: number }>(read: () => Promise<Page>): Promise<Page> {
    if (this.hasRoom()) this.open++;
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    try {
      const page = await read();
      this.pageBytes = Math.max(page.messageBytes, (this.pageBytes * 7) / 8);
      return page;
    } finally {
      for (this.open--; this.waiting.length > 0 && this.hasRoom(); this.open++) this.waiting.shift()?.();
    }
  }

  private hasRoom(): boolean {
    return this.open < READS_OPEN_MAX && (this.open + 1) * this.pageBytes <= READS_BYTES_MAX;
  }
}
