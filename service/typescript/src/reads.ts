/**
 * Sees to it that all states that a step reads hold at one position of the log.
 *
 * A step first runs on the cache. The bus checks the guarded states of a step that commits. The others must share a position with them.
 * If that is not known, all are read again at one position. If one differs there, the step runs again on that snapshot, which serves any key.
 */

import type { Snapshot } from "./snapshots.js";
import type { States } from "./states.js";
import type { Known, OpenStep } from "./step.js";

// Half of the reads that a client has in flight, so that a wide read does not hold up all others.
const KEYS_AT_ONCE = 64;

/** A key's first read, and its `since` then. */
interface FirstRead<State> {
  known: Known<State>;
  since: number;
}

/** Those of one run of a step. After its end, they are no longer noted, and get current states. */
export class Reads<State> {
  hasEnded = false;
  private readonly generation: number;
  private readonly first = new Map<string, FirstRead<State>>();
  private neverGuarded?: Set<string>;
  /** The run may have seen two states of one key. */
  private hasChanged = false;

  /** `awaited` gets the keys whose states it still waits for. */
  constructor(readonly states: States<State>, readonly awaited = new Set<string>(), public snapshot?: Snapshot<State>) {
    this.generation = states.generation;
  }

  current(key: string): Promise<Known<State>> {
    // A run that cannot count any more only shows its keys, so it need not wait for each of them.
    if (this.hasChanged && !this.hasEnded && !this.first.has(key)) return this.cached(key);
    return this.one(key, () => this.states.current(key));
  }

  cached(key: string): Promise<Known<State>> {
    return this.one(key, () => this.states.cached(key));
  }

  unguarded(key: string): Promise<Known<State>> {
    (this.neverGuarded ??= new Set()).add(key);
    return this.current(key);
  }

  /** Copies of states at one position. */
  async together(keys: readonly string[], signal: AbortSignal): Promise<Known<State>[]> {
    const wanted = new Set(keys);
    let found = this.snapshot && (await this.allOn(this.snapshot, wanted, signal));
    // The next read of a step's snapshot gets the same objects, and so does a key that is named twice.
    const areShared = found !== undefined || wanted.size < keys.length;
    while (!found) {
      const snapshot = this.states.openSnapshot(wanted);
      found = await this.allOn(snapshot, wanted, signal).finally(() => this.states.closeSnapshot(snapshot));
    }
    const noted = (key: string) => this.note(key, found.get(key) as Known<State>);
    return areShared ? Promise.all(keys.map((key) => this.states.copied(key, noted(key)))) : keys.map(noted);
  }

  /** To be called when the step's function has ended. A fold may have changed a state in its hands until now. */
  end(): void {
    this.hasEnded = true;
    this.lookForChanges();
  }

  /** Whether the run is known to count without a further read. */
  surelyHold(guarded?: ReadonlyMap<string, unknown>): boolean {
    if (this.first.size < 2) return true;
    let [newest, through] = [0, Infinity];
    for (const [key, { known, since }] of this.first) {
      newest = Math.max(newest, since);
      // A guarded state holds up to the commit. `through` counts only while its state is the one that was read.
      if (!guarded?.has(key) || this.neverGuarded?.has(key)) through = Math.min(through, known.since === since ? known.through : -1);
    }
    return through === Infinity || (this.areUnchanged() && newest <= through);
  }

  /** Whether the run counts, since a new snapshot has the same states. If not, that is the one for the next run. */
  async areConfirmed(signal: AbortSignal): Promise<boolean> {
    this.close();
    this.snapshot = this.states.openSnapshot();
    const found = await this.allOn(this.snapshot, new Set(this.first.keys()), signal);
    return found !== undefined && this.areUnchanged() && [...this.first].every(([key, { since }]) => found.get(key)?.since === since);
  }

  close(): void {
    if (this.snapshot) this.states.closeSnapshot(this.snapshot);
  }

  private lookForChanges(): void {
    for (const { known, since } of this.first.values()) this.hasChanged ||= known.since !== since;
  }

  private areUnchanged(): boolean {
    return !this.hasChanged && this.generation === this.states.generation;
  }

  private async one(key: string, fromCache: () => Promise<Known<State>>): Promise<Known<State>> {
    this.awaited.add(key);
    try {
      const known = this.snapshot && (await this.states.onSnapshot(this.snapshot, key));
      return this.note(key, known ?? (await fromCache()));
    } finally {
      this.awaited.delete(key);
    }
  }

  private note(key: string, known: Known<State>): Known<State> {
    if (this.hasEnded) return known;
    const first = this.first.get(key);
    if (first) {
      this.hasChanged ||= first.since !== known.since;
    } else {
      const { size } = this.first.set(key, { known, since: known.since });
      // At each power of two, so that all looks together cost no more than the reads.
      if (size > 2 && Number.isInteger(Math.log2(size))) this.lookForChanges();
    }
    return known;
  }

  /** Nothing if the snapshot has become void. */
  private async allOn(snapshot: Snapshot<State>, keys: ReadonlySet<string>, signal: AbortSignal): Promise<Map<string, Known<State>> | undefined> {
    const [left, found] = [keys.values(), new Map<string, Known<State>>()];
    const readOn = async () => {
      for (const key of left) {
        signal.throwIfAborted();
        const known = await this.states.onSnapshot(snapshot, key);
        if (!known) return;
        found.set(key, known);
        this.awaited.delete(key);
      }
    };
    for (const key of keys) this.awaited.add(key);
    await this.states.locate(snapshot, signal);
    await Promise.all(Array.from({ length: Math.min(KEYS_AT_ONCE, keys.size) }, readOn));
    return snapshot.isVoid ? undefined : found;
  }
}

/** Returns the first run that counts, or throws what that throws. */
export async function runAtOnePosition<State>(
  first: Reads<State>,
  signal: AbortSignal,
  run: (reads: Reads<State>) => Promise<OpenStep<State>>,
): Promise<OpenStep<State>> {
  let reads = first;
  try {
    for (; ; reads = new Reads(reads.states, reads.awaited, reads.snapshot)) {
      let step;
      try {
        step = await run(reads);
      } catch (error) {
        // A function that has not ended has run out of time.
        if (!reads.hasEnded || reads.surelyHold() || (await reads.areConfirmed(signal))) throw error;
        continue;
      }
      if (reads.surelyHold(step.read) || (await reads.areConfirmed(signal))) return step;
    }
  } finally {
    reads.close();
  }
}
