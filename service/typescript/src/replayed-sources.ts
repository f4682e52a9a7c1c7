/** Wraps the clocks and the sources of random numbers, so that a step's later runs get what its first run got. Only campaigns do this. */

import crypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";

import { runningStep } from "./guards.js";
import { authorOf, callSites } from "./stacks.js";

// A library that asks for more bytes at once fills a pool. If that were filled with the same bytes again, the library would repeat its ids.
const REPLAYED_BYTES_MAX = 16;
const CALLERS_MAX = 16;

type Source = (...args: unknown[]) => unknown;
/** Makes a call of a source, or gives what an earlier run's call has given. */
type Replayer = (call: () => unknown, args: unknown[]) => unknown;

/** A source may call another one. */
let isInSource = false;

export function wrapSources(): void {
  const { Now } = (globalThis as { Temporal?: { Now?: object } }).Temporal ?? {};
  wrap(Math, ["random"], replayed);
  wrap(Date, ["now"], replayed);
  wrap(performance, ["now"], replayed);
  wrap(process.hrtime, ["bigint"], replayed);
  wrap(process, ["hrtime", "uptime"], replayed);
  if (Now) wrap(Now, Object.getOwnPropertyNames(Now), replayed);
  wrap(crypto, ["randomUUID", "randomUUIDv7", "randomInt"], replayed);
  wrap(crypto, ["randomBytes", "randomFillSync"], replayedBytes);
  wrap(globalThis.crypto, ["randomUUID"], replayed);
  wrap(globalThis.crypto, ["getRandomValues"], replayedBytes);
  wrapDate();
  syncBuiltinESMExports();
}

function wrap(holder: object, names: string[], replayer: Replayer): void {
  for (const name of names) {
    const source: unknown = Reflect.get(holder, name);
    if (typeof source !== "function") continue;
    const apply = (target: Source, self: unknown, args: unknown[]) => {
      const call = () => Reflect.apply(target, self, args);
      // With a callback, it is IO of the step's own.
      return runningStep()?.replay && !isInSource && typeof args.at(-1) !== "function" ? replayer(call, args) : call();
    };
    Reflect.set(holder, name, new Proxy(source as Source, { apply }));
  }
}

function wrapDate(): void {
  const wrapped = new Proxy(Date, {
    construct: (target, args, derived) => Reflect.construct(target, args.length === 0 && runningStep()?.replay ? [Date.now()] : args, derived) as object,
    apply: (target) => new target(Date.now()).toString(),
  });
  Reflect.set(Date.prototype, "constructor", wrapped);
  Reflect.set(globalThis, "Date", wrapped);
}

/** Values are recorded by the place of their call, since a run that finds a cache warm leaves some calls out. */
function replayed(call: () => unknown, args: unknown[]): unknown {
  const name = [...callersOfSource().map((site) => `${site.getFileName()}:${site.getPosition()}`), ...args.filter((it) => typeof it === "number")].join();
  isInSource = true;
  try {
    return runningStep()?.replay?.value(name, call);
  } finally {
    isInSource = false;
  }
}

function replayedBytes(call: () => unknown, args: unknown[]): unknown {
  const filled = call();
  const isForPool = (bytes: number) => bytes > REPLAYED_BYTES_MAX && authorOf(callersOfSource()[0]) === "library";
  if (!ArrayBuffer.isView(filled) || isForPool(filled.byteLength)) return filled;
  const bytes = new Uint8Array(filled.buffer, filled.byteOffset, filled.byteLength);
  bytes.set(replayed(() => bytes.slice(), [bytes.length, ...args]) as Uint8Array);
  return filled;
}

function callersOfSource(): NodeJS.CallSite[] {
  return callSites(callersOfSource, CALLERS_MAX).filter((site) => !site.isAsync() && ["application", "library"].includes(authorOf(site)));
}
