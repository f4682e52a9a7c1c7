/** Tells the simulator what is folded, so that it can judge states. Outside a simulation there is no report. */

import { createHash, randomInt } from "node:crypto";
import { openSync, writeSync } from "node:fs";

import type { Event } from "./events.js";
import { definitionOf } from "./step-report.js";

const STATE_CHARS_MAX = 400;
const DEPTH_MAX = 100;

export type How = "live" | "hydrated" | "rebuilt";

let file: number | undefined;

/** Of one cache of states. */
export class FoldReport {
  private readonly cache = randomInt(2 ** 48 - 1);

  constructor(private readonly path: string, service: string, instance: string, types: string[]) {
    this.write({ kind: "begun", service, instance, types });
  }

  applied({ key, position, version }: Event, after: number, how: How, forgetting: number, folded: unknown, fold: object): void {
    const text = canonical(folded);
    const [digest, state] = [createHash("sha256").update(text).digest("hex").slice(0, 16), Buffer.from(text.slice(0, STATE_CHARS_MAX)).toString()];
    this.write({ kind: "applied", key, position, version, after, how, forgetting, digest, state, stack: definitionOf(fold) });
  }

  dropped(key?: string): void {
    this.write({ kind: "dropped", key });
  }

  private write(fields: object): void {
    writeLine(this.path, { dacapo_fold: { ...fields, cache: this.cache } });
  }
}

export function reportReadModel(fields: object): void {
  const path = process.env.DACAPO_FOLDS;
  if (path) writeLine(path, { dacapo_read_model: fields });
}

function writeLine(path: string, report: object): void {
  file ??= openSync(path, "a", 0o600);
  writeSync(file, `${JSON.stringify(report).replace(/[^ -~]/g, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`)}\n`);
}

/** A text that equal states share in all processes. Fields of a class that begin with `_` may be caches, and are left out. */
export function canonical(value: unknown, within: unknown[] = []): string {
  if (typeof value === "string" || value instanceof Date) return JSON.stringify(value);
  if (typeof value !== "object" || value === null) return typeof value === "function" ? "function" : String(value);
  if (within.includes(value) || within.length > DEPTH_MAX) return "…";
  const each = (item: unknown) => canonical(item, [...within, value]);
  if (Array.isArray(value)) return `[${value.map(each).join(", ")}]`;
  if (value instanceof Set) return `{${[...(value as Set<unknown>)].map(each).sort().join(", ")}}`;
  const isPlain = [null, Object.prototype].includes(Object.getPrototypeOf(value) as object);
  const fields = value instanceof Map ? [...(value as Map<unknown, unknown>)] : Object.entries(value).filter(([name]) => isPlain || !name.startsWith("_"));
  return `{${fields.map(([name, item]) => `${each(name)}: ${each(item)}`).sort().join(", ")}}`;
}
