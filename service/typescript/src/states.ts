/** The state of each key, as a fold over its events. It is only a cache: the log has all that it is made of. */

import type { Client, KeyPage } from "./client.js";
import type { Definition } from "./definition.js";
import type { DroppedTypes } from "./dropped-types.js";
import { LogReplaced } from "./errors.js";
import type { Event } from "./events.js";
import type { FoldReport, How } from "./fold-report.js";
import { RecentlyUsed } from "./recently-used.js";
import type { Known } from "./step.js";

const KEYS_MAX = 100_000;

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
  private readonly entries = new RecentlyUsed<Entry<State>>(KEYS_MAX);
  private readonly reading = new Map<string, Promise<void>>();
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

  /** Up to and with this event. A cache that is asked so is asked in no other way, since no fold can be undone. */
  async at({ key, version }: Event): Promise<Known<State>> {
    for (;;) {
      const known = await this.fetch(key, (it) => it.version >= version, version);
      if (known.version === version) return known;
      this.drop(key);
    }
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

  /** Applies an event, unless its key's state lacks the one before it, which has the version `previous`. */
  offer(event: Event, previous: number, how: How = "live"): void {
    if (this.definition.folds.size > 0 && (this.entries.get(event.key)?.version ?? 0) >= previous) this.apply(this.entry(event.key), event, how);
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
    this.generation++;
    for (const entry of this.entries.values()) {
      entry.version = entry.head = entry.changed = entry.seen;
      [entry.asked, entry.isDoubted] = [0, true];
    }
  }

  /** Drops the states of these keys, or all. `forgetting` is the position of the latest one that new states will obey. */
  clear(forgetting: number, keys?: readonly string[]): void {
    if (keys) {
      for (const key of keys) if (this.entries.get(key)) this.drop(key);
    } else {
      if (this.entries.size > 0) this.report?.dropped();
      this.entries.clear();
    }
    [this.generation, this.forgetting] = [this.generation + 1, forgetting];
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
      await this.reading.get(key);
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

  private take(entry: Entry<State>, { events, head, hasMore }: KeyPage, asked: number, until: number): void {
    entry.head = Math.max(entry.head, head);
    for (const event of events) if (event.version <= until) this.apply(entry, event, "hydrated");
    if (!hasMore || (events.at(-1)?.version ?? 0) >= until) Object.assign(entry, { version: Math.max(entry.version, until), asked, isDoubted: false });
  }

  private apply(entry: Entry<State>, event: Event, how: How): void {
    if (event.version <= entry.version) return;
    if (this.dropped.types.includes(event.type) && !this.skips.positions.has(event.position)) {
      this.drop(event.key);
      throw this.dropped.refusal(event);
    }
    const fold = this.definition.folds.get(event.type);
    if (fold) {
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
    }
    entry.version = entry.seen = event.version;
  }

  private entry(key: string): Entry<State> {
    const entry = this.entries.get(key) ?? { state: this.definition.initial(), version: 0, head: 0, changed: 0, seen: 0, asked: 0, isDoubted: false };
    const dropped = this.entries.use(key, entry);
    if (dropped) this.report?.dropped(dropped);
    return entry;
  }

  private drop(key: string): void {
    this.entries.delete(key);
    this.report?.dropped(key);
  }
}
