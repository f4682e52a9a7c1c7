/** What a decision reads and produces. */

import { createHash } from "node:crypto";

import type { AnyEvents, NewEvent } from "./events.js";
import type { Head } from "./frames.js";
import type { Known } from "./states.js";

/** One decision. Its events enter the log together, and only if no key that it has read has changed; else it is made again. */
export interface Step<State, Events = AnyEvents> {
  /** The state of a key, without what this step emits. Do not change it. */
  state(key: string): Promise<Readonly<State>>;
  /** Adds an event to what this step produces. */
  emit<T extends keyof Events & string>(type: T, key: string, data: Events[T]): void;
  /** Is aborted when the step can have no effect any more, for instance since another instance has its event now. */
  readonly signal: AbortSignal;
}

export class OpenStep<State> implements Step<State> {
  readonly name: string;
  readonly read = new Map<string, number>();
  private readonly events: NewEvent[] = [];

  constructor(
    name: string,
    private readonly known: (key: string) => Promise<Known<State>>,
    readonly signal: AbortSignal,
  ) {
    // An id has at most 256 bytes, and those of produced events grow along a chain.
    this.name = Buffer.byteLength(name) <= 200 ? name : createHash("sha256").update(name).digest("hex");
  }

  async state(key: string): Promise<State> {
    const { state, version } = await this.known(key);
    if (!this.read.has(key)) this.read.set(key, version);
    return state;
  }

  emit(type: string, key: string, data: unknown): void {
    this.events.push({ type, key, data, id: `${this.name}/${this.events.length}` });
  }

  /** Its events with their expectations, and its guards. */
  demands(): { events: NewEvent[]; guards: Head[] } {
    const left = new Map(this.read);
    const events = this.events.map((event) => {
      const expectation = left.get(event.key);
      left.delete(event.key);
      return { ...event, expectation };
    });
    return { events, guards: [...left].map(([key, version]) => ({ key, version })) };
  }
}
