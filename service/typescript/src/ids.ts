/** Names that are derived, so that every instance finds the same, in whichever language it is written. */

import { createHash } from "node:crypto";

import type { NewEvent } from "./events.js";

export const CALL_REQUESTED = "CallRequested.";
/** The attribute that all versions of a public event share. On a call it is the default idempotency key. */
export const FACT = "dacapofact";
/** Why the bus refuses a batch of which an id is in the log. */
export const TAKEN = ["id_has_other_content", "batch_partly_known"];

const MULTIPLIER = 0x9e37_79b9_7f4a_7c15n;

/** 32 hexadecimal digits: `digest_of` of `dacapo-core` with two seeds. */
export function digest(parts: (string | number)[], seeds = [0x0dac_a901n, 0x0dac_a902n]): string {
  const words = parts.flatMap(wordsOf);
  return seeds.map((seed) => mixed(seed, words).toString(16).padStart(16, "0")).join("");
}

/** How the ids of a step's events begin. An id has at most 256 bytes, and those of produced events grow along a chain. */
export function stepName(service: string, cause: string): string {
  const name = `${service}/${cause}`;
  return Buffer.byteLength(name) <= 200 ? name : createHash("sha256").update(name).digest("hex");
}

/** For the later of a decision and a handled event that have the same id. No `stepName` is like it. */
export function spareName(service: string, kind: string, cause: string): string {
  return `${service}-${digest([kind, service, cause])}`;
}

/** Names the events of a tick. After a restore each has its former id, even if other keys are due then. */
export function ofTick(service: string, correlation: string, events: NewEvent[]): NewEvent[] {
  const places = new Map<string, number>();
  return events.map((event) => {
    const kind = `${event.type}\n${event.key}`;
    const place = places.get(kind) ?? 0;
    places.set(kind, place + 1);
    return { ...event, id: `${service}-${digest(["tick", correlation, event.type, event.key, place])}`, correlation };
  });
}

/** Names the public events among what a handler has emitted. `parent` stands for the handled event. */
export function withFacts(service: string, parent: string, events: NewEvent[]): NewEvent[] {
  const places = new Map<string, number>();
  return events.map((event) => {
    const [place, stream] = [places.get(event.type) ?? 0, withoutVersion(event.type)];
    places.set(event.type, place + 1);
    const isPublic = stream.length < event.type.length && !event.type.startsWith(CALL_REQUESTED);
    const fact = isPublic && digest(["fact", 2, withoutVersion(service), stream, parent, place]);
    return fact ? { ...event, attributes: { ...event.attributes, [FACT]: fact } } : event;
  });
}

export function versionIn(name: string): string | undefined {
  return name.split(/[-._/]/).find((part) => /^v\d+$/.test(part));
}

/** A key with a tab in the place of the type's version. */
export function markVersion(key: string, type: string): string {
  const version = versionIn(type);
  return key.replace(/[^-._/]+/g, (part) => (part === version ? "\t" : part));
}

export function withoutVersion(name: string): string {
  return name.split(/[-._/]/).filter((part) => !/^v\d+$/.test(part)).join(".");
}

function wordsOf(part: string | number): bigint[] {
  if (typeof part === "number") return [BigInt(part)];
  const length = Buffer.byteLength(part);
  const padded = Buffer.alloc(length - (length % 8) + 8);
  padded.write(part);
  padded[padded.length - 1] = length % 256;
  return [...Array.from({ length: padded.length / 8 }, (_, n) => padded.readBigUInt64LE(8 * n)), 0xffn];
}

function mixed(seed: bigint, words: bigint[]): bigint {
  let state = seed ^ 0x243f_6a88_85a3_08d3n;
  for (const word of words) {
    const product = (state ^ word) * MULTIPLIER;
    const high = product >> 64n;
    state = BigInt.asUintN(64, product ^ ((high << 23n) | (high >> 41n)) ^ (word * MULTIPLIER));
  }
  state = BigInt.asUintN(64, (state ^ (state >> 32n)) * 0xd6e8_feb8_6659_fd93n);
  return state ^ (state >> 32n);
}
