/**
 * The state of each key, as a fold over its events. It is only a cache: the log has all that it is made of.
 *
 * A state weighs as much as the events that were folded into it. Whenever that has doubled, the state is measured, and weighs no more than
 * it has. So a small state with a long history stays light, and measuring costs about as much as folding.
 */

import type { Client, KeyPage } from "./client.js";
import { copyOf, sizeOf } from "./copies.js";
import type { Definition } from "./definition.js";
import type { DroppedTypes } from "./dropped-types.js";
import { LogReplaced } from "./errors.js";
import type { Event } from "./events.js";
import type { FoldReport, How } from "./fold-report.js";
import { RecentlyUsed } from "./recently-used.js";
import { NOT_COPIED, Snapshot } from "./snapshots.js";
import type { Known } from "./step.js";
import { unlessAborted } from "./waiting.js";

const KEYS_MAX = 100_000;
// An instance has two caches. With its deliveries and reads, they fit into a heap of 256 MiB.
const STATES_BYTES_MAX = 64 << 20;
/** Without these, a huge state would be folded again after each use of another. */
const KEPT_WHATEVER_SIZE = 8;
// A lighter state is not worth measuring.
const MEASURED_FROM_BYTES = 1024;

interface Entry<State> extends Known<State> {
  /** The key has this version or a later one. */
  head: number;
  /** The latest version that is known to be of a folded type. */
  changed: number;
  /** That of the last event that it has taken in. Later versions were only told as heads. */
  seen: number;
  /** When the latest read began that reached the key's end. */
  asked: number;
  isDoubted: boolean;
  weight: number;
  /** The weight at which it is measured next. */
  measuredAt: number;
}

/** The events that administrators let a service do without. */
export class Skips {
  positions = new Set<number>();

  constructor(private readonly client: Client) {}

  /** Returns whether there are new ones. */
  async refresh(): Promise<boolean> {
    const count = this.positions.size;
    const { events } = await this.client.read(`$service/${this.client.source}`, 0, ["$Skipped", "$UnreadableSkipped"]);
    this.positions = new Set(events.map(({ data }) => Number((data as { position: unknown }).position)));
    return this.positions.size !== count;
  }
}

export class States<State> {
  /** It grows at each forgetting, and whenever all states are dropped or doubted. What was read before that must not be used. */
  generation = 0;
  report?: FoldReport;
  private readonly entries = new RecentlyUsed<Entry<State>>();
  private readonly reading = new Map<string, Promise<void>>();
  /** How many callers wait for each key. */
  private readonly wanted = new Map<string, number>();
  private readonly snapshots = new Set<Snapshot<State>>();
  /** The latest end of the log that a page has told of. */
  private end = 0;
  private weight = 0;
  private clock = 0;
  private forgetting = 0;

  constructor(
    private readonly definition: Definition<State>,
    private readonly client: Client,
    private readonly skips: Skips,
    private readonly dropped: DroppedTypes,
  ) {}

  /** The types whose events change a state, or end it. */
  countedTypes(): string[] {
    return [...this.definition.folds.keys(), ...this.dropped.types];
  }

  /** It has all events that were in the log when it was asked for. */
  current(key: string): Promise<Known<State>> {
    const now = ++this.clock;
    return this.fetch(key, (it) => it.asked > now);
  }

  /** It may be stale; the bus then answers the completion with a conflict. */
  cached(key: string): Promise<Known<State>> {
    const now = ++this.clock;
    return this.fetch(key, (it) => it.asked > now || (it.version >= it.head && !it.isDoubted));
  }

  /** Up to and with this version. A cache that is asked so is asked in no other way, since no fold can be undone. */
  async at(key: string, version: number): Promise<Known<State>> {
    for (;;) {
      const known = await this.fetch(key, (it) => it.version >= version, version);
      if (known.version === version) return known;
      this.drop(key);
    }
  }

  /** A state that belongs to the caller alone: neither a fold nor another reader can reach it. */
  async copied(key: string, { state, version, since, through }: Known<State>, signal?: AbortSignal): Promise<Known<State>> {
    try {
      return { state: copyOf(state), version, since, through };
    } catch {
      const folding = this.foldAnew(key, version);
      return { state: await (signal ? unlessAborted(signal, folding) : folding), version, since, through };
    }
  }

  /** It watches these keys, or all, until it is closed. */
  openSnapshot(keys?: ReadonlySet<string>): Snapshot<State> {
    const snapshot = new Snapshot<State>(keys);
    this.snapshots.add(snapshot);
    return snapshot;
  }

  closeSnapshot(snapshot: Snapshot<State>): void {
    snapshot.isVoid = true;
    this.snapshots.delete(snapshot);
  }

  /** Gives a new snapshot its position. */
  async locate(snapshot: Snapshot<State>, signal: AbortSignal): Promise<void> {
    this.definition.demandStates();
    if (snapshot.position !== undefined) return;
    const end = await this.client.repeated(() => this.client.catchUp(), signal);
    // A later page may have overtaken that response.
    snapshot.position = Math.max(end, this.end);
  }

  /** A state that no fold changes. Nothing if the snapshot is void. */
  async onSnapshot(snapshot: Snapshot<State>, key: string): Promise<Known<State> | undefined> {
    const { position, kept } = snapshot;
    if (snapshot.isVoid || position === undefined) return undefined;
    let known = kept.get(key);
    if (!known) {
      const entry = await this.fetch(key, (it) => it.through >= position || kept.has(key) || snapshot.isVoid);
      known = kept.get(key) ?? snapshot.keep(key, entry);
    }
    if (known.state === NOT_COPIED && !snapshot.isVoid) known.state = await this.foldAnew(key, known.version);
    return snapshot.isVoid ? undefined : (known as Known<State>);
  }

  /** Whether a key is known to have a later event of a folded type, or of any type if it `isWhole`. */
  isPast(key: string, version: number, isWhole: boolean): boolean {
    const entry = this.entries.get(key);
    return entry !== undefined && (isWhole ? Math.max(entry.version, entry.head) : entry.changed) > version;
  }

  /** Whether a key's state is at hand, has the version `previous`, and lacks this one. */
  isBetween(key: string, previous: number, version: number): boolean {
    const entry = this.entries.get(key);
    return entry !== undefined && previous <= entry.version && entry.version < version;
  }

  /** Takes a state to a version up to which no event is folded. */
  passOver(key: string, version: number): void {
    this.entry(key).version = version;
  }

  /** Applies an event, unless its key's state lacks the one before it, which has the version `previous`, or a snapshot holds it. */
  offer(event: Event, previous: number, how: How = "live"): void {
    const isNext = (this.entries.get(event.key)?.version ?? 0) >= previous;
    if (this.definition.folds.size > 0 && isNext && !this.isHeld(event.key)) this.apply(this.entry(event.key), event, how);
    this.moved(event.key, event.version, event.type);
  }

  /** `type` is that of the event at this head, if it is known. */
  moved(key: string, head: number, type?: string): void {
    const entry = this.entries.get(key);
    if (entry) entry.head = Math.max(entry.head, head);
    if (entry && type && this.definition.folds.has(type)) entry.changed = Math.max(entry.changed, head);
  }

  /** Has a state compared with the log before its next use. */
  doubt(key: string): void {
    const entry = this.entries.get(key);
    if (entry) entry.isDoubted = true;
  }

  /** Keeps what was folded, and takes the heads back: a restore may undo those and still leave every event that was seen. */
  doubtAll(): void {
    this.nextGeneration();
    this.end = 0;
    for (const entry of this.entries.values()) {
      entry.version = entry.head = entry.changed = entry.seen;
      [entry.asked, entry.through, entry.isDoubted] = [0, 0, true];
    }
  }

  /** Drops the states of these keys, or all. `forgetting` is the position of the latest one that new states will obey. */
  clear(forgetting: number, keys?: readonly string[]): void {
    if (keys) {
      for (const key of keys) if (this.entries.get(key)) this.drop(key);
    } else {
      if (this.entries.size > 0) this.report?.dropped();
      this.entries.clear();
      this.weight = 0;
    }
    this.forgetting = forgetting;
    this.nextGeneration();
  }

  /** Folds the whole log. If states are dropped meanwhile, it begins again. */
  async rebuild(): Promise<void> {
    // It would not see the events of dropped types.
    for (let generation = -1; this.definition.folds.size > 0 && this.dropped.types.length === 0 && generation !== this.generation; ) {
      await this.client.repeated(() => this.client.catchUp());
      generation = this.generation;
      const previous = new Map<string, number>();
      try {
        for await (const event of this.client.follow([...this.definition.folds.keys()], undefined, false)) {
          if (generation !== this.generation) break;
          if (previous.has(event.key) || previous.size < KEYS_MAX) this.rebuildWith(event, previous);
        }
      } catch (error) {
        if (!(error instanceof LogReplaced)) throw error;
      }
    }
  }

  private nextGeneration(): void {
    this.generation++;
    for (const snapshot of this.snapshots) this.closeSnapshot(snapshot);
  }

  private isHeld(key: string): boolean {
    for (const snapshot of this.snapshots) if (snapshot.position === undefined && snapshot.watches(key)) return true;
    return false;
  }

  private async foldAnew(key: string, version: number): Promise<State> {
    if (version === 0) return this.definition.initial();
    return (await new States(this.definition, this.client, this.skips, this.dropped).at(key, version)).state;
  }

  private rebuildWith(event: Event, previous: Map<string, number>): void {
    try {
      this.offer(event, previous.get(event.key) ?? 0, "rebuilt");
    } catch (error) {
      this.definition.warn(`${this.definition.name} cannot fold ${event.type} of ${event.key}`, error);
    }
    previous.set(event.key, event.version);
  }

  private async fetch(key: string, suffices: (entry: Entry<State>) => boolean, until?: number): Promise<Known<State>> {
    this.definition.demandStates();
    for (let entry; !(entry = this.entries.get(key)) || !suffices(entry); ) {
      // One read of a key at a time: those who wait may find that it was enough for them, too.
      if (!this.reading.has(key)) this.reading.set(key, this.client.repeated(() => this.readOn(key, until)).finally(() => this.reading.delete(key)));
      this.wanted.set(key, (this.wanted.get(key) ?? 0) + 1);
      try {
        await this.reading.get(key);
      } finally {
        const others = (this.wanted.get(key) ?? 1) - 1;
        if (others > 0) this.wanted.set(key, others);
        else this.wanted.delete(key);
      }
    }
    return this.entry(key);
  }

  private async readOn(key: string, until?: number): Promise<void> {
    const [before, generation, asked] = [this.entries.get(key), this.generation, ++this.clock];
    const page = await this.client.page(key, before?.version ?? 0, this.countedTypes());
    if (generation !== this.generation || (before && before !== this.entries.get(key))) return;
    if (until && page.head < until) throw new LogReplaced();
    try {
      this.take(this.entry(key), page, asked, until ?? page.head);
    } catch (error) {
      if (!(await this.skips.refresh())) throw error;
    }
  }

  private take(entry: Entry<State>, { events, head, hasMore, position }: KeyPage, asked: number, until: number): void {
    [entry.head, this.end] = [Math.max(entry.head, head), Math.max(this.end, position)];
    for (const event of events) if (event.version <= until) this.apply(entry, event, "hydrated");
    if (!hasMore || (events.at(-1)?.version ?? 0) >= until) Object.assign(entry, { version: Math.max(entry.version, until), asked, isDoubted: false });
    if (!hasMore) entry.through = Math.max(entry.through, position);
  }

  private apply(entry: Entry<State>, event: Event, how: How): void {
    if (event.version <= entry.version) return;
    if (this.dropped.types.includes(event.type) && !this.skips.positions.has(event.position)) {
      this.drop(event.key);
      throw this.dropped.refusal(event);
    }
    const fold = this.definition.folds.get(event.type);
    if (fold) {
      for (const snapshot of this.snapshots) snapshot.beforeFold(event.key, event.position, entry, entry.weight);
      entry.since = event.position;
      try {
        entry.state = fold(entry.state, this.definition.formed(event));
      } catch (error) {
        if (!this.skips.positions.has(event.position)) {
          this.drop(event.key);
          throw error;
        }
      }
      entry.changed = Math.max(entry.changed, event.version);
      this.report?.applied(event, entry.version, how, this.forgetting, entry.state, fold);
      this.weigh(entry, event);
    }
    entry.version = entry.seen = event.version;
  }

  private entry(key: string): Entry<State> {
    const known = this.entries.get(key);
    const entry = known ?? newEntry(this.definition.initial());
    this.entries.use(key, entry);
    if (!known) this.makeRoom(key);
    return entry;
  }

  private weigh(entry: Entry<State>, { key, id, data, attributes }: Event): void {
    const added = sizeOf(data) + sizeOf(attributes) + id.length;
    let weight = entry.weight + added;
    if (weight >= entry.measuredAt) {
      weight = sizeOf(entry.state, weight, added);
      entry.measuredAt = Math.max(2 * weight, weight + MEASURED_FROM_BYTES);
    }
    [this.weight, entry.weight] = [this.weight + weight - entry.weight, weight];
    this.makeRoom(key);
  }

  /** Drops the states that were used longest ago. One that is being read stays, or its read would never end. */
  private makeRoom(inUse: string): void {
    while (this.entries.size > KEYS_MAX || (this.weight > STATES_BYTES_MAX && this.entries.size > KEPT_WHATEVER_SIZE)) {
      const oldest = this.entries.findOldest((key) => key !== inUse && !this.wanted.has(key));
      if (oldest === undefined) return;
      this.drop(oldest);
    }
  }

  private drop(key: string): void {
    this.weight -= this.entries.get(key)?.weight ?? 0;
    this.entries.delete(key);
    this.report?.dropped(key);
  }
}

function newEntry<State>(state: State): Entry<State> {
  return { state, version: 0, since: 0, through: 0, head: 0, changed: 0, seen: 0, asked: 0, isDoubted: false, weight: 0, measuredAt: MEASURED_FROM_BYTES };
}
