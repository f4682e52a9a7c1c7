/**
 * In a campaign, a share of the steps runs again on the same reads, as it may after a conflict. A step that then does something else
 * depends on what its earlier run has left behind, such as a module's counter.
 *
 * The last run counts, as after a conflict. So a variable that the function sets for its caller agrees with the commit.
 */

import { createHash } from "node:crypto";

import { Outcome, systematicDifference } from "./differences.js";
import type { Event, NewEvent } from "./events.js";
import type { Reach } from "./guards.js";
import { Replay } from "./replay.js";
import { wrapSources } from "./replayed-sources.js";
import { type Place, callers } from "./stacks.js";
import type { States } from "./states.js";
import { IS_REPORTING, type StepReport } from "./step-report.js";

const ONE_IN = 4;
// If two runs differ, so many tell a module's variable from a random value that is not replayed.
const RUNS_MAX = 32;

let stepsWithoutEvent = 0;

// The application may keep a reference to a source as soon as it is loaded.
if (IS_REPORTING) wrapSources();

/** A replay of the seed repeats the choice, since it repeats the simulated time. */
export function isRunTwice(event?: Event): boolean {
  const name = event ? [event.position, event.time] : [++stepsWithoutEvent, Date.now()];
  return createHash("sha256").update(name.join()).digest().readUInt8() % ONE_IN === 0;
}

/** The runs of one step. */
export class SecondRuns {
  private emitStacks: Place[][] = [];

  constructor(private readonly reach: Reach, private readonly states: Pick<States<unknown>, "copied">, private readonly report: StepReport) {}

  noteEmit(): void {
    this.emitStacks.push(callers());
  }

  /** Runs the step as often as needed, and throws what its last run throws. */
  async compare(run: () => Promise<{ events: NewEvent[]; result: unknown }>): Promise<void> {
    const replay = (this.reach.replay = new Replay(this.states));
    const outcomes: Outcome[] = [];
    let last;
    try {
      do {
        this.emitStacks = [];
        [last] = await Promise.allSettled([run()]);
        if (!replay.isRepeatable) break;
        outcomes.push(last.status === "fulfilled" ? Outcome.of(last.value, this.emitStacks) : Outcome.ofError(last.reason));
      } while (needsAnotherRun(outcomes));
    } finally {
      this.reach.replay = undefined;
      replay.end();
    }
    const difference = outcomes.length === RUNS_MAX && systematicDifference(outcomes);
    if (difference) this.report.differed(difference);
    if (last.status === "rejected") throw last.reason;
  }
}

function needsAnotherRun([first, second, ...further]: Outcome[]): boolean {
  return !first || !second || (!first.isLike(second) && 2 + further.length < RUNS_MAX);
}
