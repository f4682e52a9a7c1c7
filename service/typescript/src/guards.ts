/**
 * What a batch demands beyond the expectations of its events.
 *
 * A state depends only on the types that are folded, so a step limits its demands to those. A step that has read events may depend on any
 * type, and demands its keys whole.
 */

import { AsyncLocalStorage } from "node:async_hooks";

import type { Head } from "./frames.js";

export interface Guards {
  heads: Head[];
  /** The guards and expectations of these keys count only events of these types. */
  only?: { keys: string[]; types: string[] };
}

// Following steps through their promises slows the whole process, so it begins with the program's first read of events.
let running: AsyncLocalStorage<Reach> | undefined;

/** Whether every event of a step's keys counts. */
export class Reach {
  isWhole = false;

  /** Runs a step's function, and finds out whether it reads events. */
  async watch(work: () => unknown): Promise<unknown> {
    const before = running;
    try {
      return await (before ? before.run(this, work) : work());
    } finally {
      // That first read may have been this step's.
      this.isWhole ||= before !== running;
    }
  }
}

export function noteReadOfEvents(): void {
  running ??= new AsyncLocalStorage();
  const reach = running.getStore();
  if (reach) reach.isWhole = true;
}
