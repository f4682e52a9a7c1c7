/** Tells the simulator at which lines handlers read, emit and fail. Outside a simulation there is no report. */

import { createHash } from "node:crypto";
import { openSync, writeSync } from "node:fs";

import type { Difference } from "./differences.js";
import { described } from "./errors.js";
import type { Event, NewEvent } from "./events.js";
import { type Place, callers, placesOf } from "./stacks.js";

const PATH = process.env.DACAPO_STEPS ?? "";
// These keep a report small.
const FRAMES_MAX = 10;
const ITEMS_MAX = 16;
const ERROR_CHARS_MAX = 400;

export const IS_REPORTING = PATH !== "";

const definitions = new WeakMap<object, Place[]>();
const wrapped = new WeakMap<object, object>();
let count = 0;
let opened: { file: number; release: number } | undefined;

/** One run of a handler or a decision. A handler is also reported when it begins, since a crash may end it. */
export class StepReport {
  private readonly fields: object;
  private readonly definition?: Place[];
  private readonly reads: object[] = [];
  private readonly emits: object[] = [];

  constructor(private readonly service: string, handler?: object, event?: Event) {
    const id = (process.pid % 2 ** 20) * 2 ** 32 + ++count;
    this.definition = handler && definitionOf(handler);
    this.fields = { id, service, kind: event ? "handler" : "decision", position: event?.position, stack: this.definition };
    if (event) write(this.fields);
  }

  /** Is called before the state is awaited, while the caller is on the stack. The result takes the version. */
  reading(key: string): (version: number) => void {
    const stack = callers();
    return (version) => {
      if (this.reads.length < ITEMS_MAX) this.reads.push({ key, version, stack });
    };
  }

  emitted(type: string, key: string): void {
    if (this.emits.length < ITEMS_MAX) this.emits.push({ type, key, stack: callers() });
  }

  /** Reports an event that came after the step's end. A campaign fails for it. */
  emittedLate(type: string, key: string): void {
    write({ service: this.service, late: { type, key, stack: callers() } });
  }

  /** Forgets what an earlier run of the step has done. */
  beginAgain(): void {
    this.reads.length = this.emits.length = 0;
  }

  /** Reports that two runs on the same reads have done different things. A campaign fails for it. */
  differed(difference: Difference): void {
    write({ service: this.service, difference: { ...difference, stack: difference.stack ?? this.definition ?? [] } });
  }

  end(): void {
    write({ ...this.fields, reads: this.reads, emits: this.emits, has_ended: true });
  }
}

/** Notes the line that registers a function, since a function does not know its own. */
export function noteDefinition(added: unknown): void {
  if (IS_REPORTING && typeof added === "function") definitions.set(added, callers());
}

/** Reports will name the line of the user's function for this wrapper. */
export function noteWrapper(wrapper: object, inner: object): void {
  if (IS_REPORTING) wrapped.set(wrapper, inner);
}

export function definitionOf(registered: object): Place[] | undefined {
  return definitions.get(wrapped.get(registered) ?? registered);
}

/** Reports events that are published outside of a step. */
export function reportPublish(service: string, events: NewEvent[]): void {
  if (!IS_REPORTING) return;
  const report = new StepReport(service);
  for (const { type, key } of events) report.emitted(type, key);
  report.end();
}

export function reportFailure(service: string, kind: "delivery" | "read_model", { position }: Event, error: unknown): void {
  if (!IS_REPORTING) return;
  const stack = error instanceof Error ? [error.cause, error].flatMap((it) => placesOf(it, FRAMES_MAX)) : [];
  write({ service, kind, position, failure: { error: described(error).slice(0, ERROR_CHARS_MAX), stack } });
}

function write(fields: object): void {
  try {
    opened ??= { file: openSync(PATH, "a", 0o600), release: createHash("sha256").update([process.cwd(), ...process.argv].join()).digest().readUInt32BE() };
    writeSync(opened.file, `${JSON.stringify({ dacapo_step: { ...fields, release: opened.release } })}\n`);
  } catch {
    // A report must not change what the service does.
  }
}
