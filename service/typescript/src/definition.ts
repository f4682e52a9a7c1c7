/** What a service consists of, whether it runs on a bus or in a test. */

import { copyIfPossible } from "./copies.js";
import { BusError, Unreadable, type Warn, described } from "./errors.js";
import type { Event } from "./events.js";
import { asData } from "./exact.js";
import { InitialStates } from "./initial-states.js";
import type { Outside } from "./outside.js";
import type { ReadModelOptions } from "./read-models.js";
import type { OpenStep } from "./step.js";

/** One interval of a timer. */
export interface Tick {
  readonly timer: string;
  /** Its beginning in microseconds since 1970, the same in every instance and attempt. */
  readonly time: number;
}

export interface Timer<State> {
  everyUs: number;
  handler: (tick: Tick, step: OpenStep<State>) => unknown;
}

export interface Rule {
  type: string;
  fields: string[];
  about?: string;
}

export type Decision<State> = (step: OpenStep<State>) => unknown;
export type Handler<State> = (event: Event, step: OpenStep<State>) => unknown;

export class Definition<State> {
  readonly folds = new Map<string, (state: State, event: Event) => State>();
  readonly forms = new Map<string, (event: Event) => unknown>();
  readonly handlers = new Map<string, Handler<State>>();
  readonly timers = new Map<string, Timer<State>>();
  readonly outsides = new Map<string, Outside>();
  readonly personal: Rule[] = [];
  readonly readModels = new Map<string, Required<ReadModelOptions>>();
  readonly secrets: string[] = [];
  readonly retired: string[] = [];
  /** A courier's handler is the client's own, so it is neither watched for pending work nor run twice. */
  isOfApplication = true;
  private readonly initialStates: InitialStates<State>;

  constructor(readonly name: string, initial: () => State, readonly warn: Warn) {
    this.initialStates = new InitialStates(initial, warn);
  }

  /** The state of a key without events. */
  initial(): State {
    return this.initialStates.next();
  }

  /** A copy of an event in today's form. A handler may change it, and a fold may keep it in a state that the next fold changes. */
  formed(stored: Event): Event {
    const [event, form] = [{ ...stored, data: asData(stored.data) }, this.forms.get(stored.type)];
    if (stored.attributes) event.attributes = { ...stored.attributes };
    try {
      // A form may fill in defaults that all its results share.
      return form ? { ...event, data: copyIfPossible(form(event)) } : event;
    } catch (cause) {
      const help = `add its older form, or skip it on the key ${event.key} with \`--unreadable ${event.position}\``;
      throw new Unreadable(`${event.type} at ${event.position} cannot be read by ${this.name}: ${described(cause)}; ${help}`, { cause });
    }
  }

  demandStates(): void {
    if (this.folds.size === 0) throw new BusError("this service has no states; give it a `fold`");
  }
}
