/**
 * Makes the state of each key without events. That is a copy, since the application may return the same objects for all keys.
 *
 * A constant within it stays the same object, since a fold may compare it by identity, as in `order.status === OPEN`.
 */

import { isDeepStrictEqual } from "node:util";

import { copyIfPossible } from "./copies.js";
import type { Warn } from "./errors.js";

export class InitialStates<State> {
  /** Each with a copy of what it was at first. */
  private constants?: Map<object, object>;

  constructor(private readonly make: () => State, private readonly warn: Warn) {}

  next(): State {
    const state = this.make();
    this.constants ??= this.constantsOf(state);
    const kept = new Map<object, object>();
    for (const [constant, atFirst] of this.constants) {
      if (!isDeepStrictEqual(constant, atFirst)) {
        const names = Object.keys(constant).slice(0, 5).join(", ");
        throw new TypeError(`the object with ${names} was changed, although the initial states of all keys share it; make it anew for each key`);
      }
      kept.set(constant, constant);
    }
    return copyIfPossible(state, kept);
  }

  private constantsOf(state: State): Map<object, object> {
    const other = this.make();
    if (state === other && copyIfPossible(state) !== state) {
      this.warn("the initial state is one object for all keys, so each key gets a copy, and no state is `===` to it; make it anew for each key, or freeze it deeply");
    }
    return new Map([...sharedConstants(state, other)].map((constant) => [constant, copyIfPossible(constant)]));
  }
}

/** The parts that two initial states share, if they are object literals with members, or cannot be copied. Other shared parts are there to be filled. */
function* sharedConstants(one: unknown, other: unknown, seen = new Set<object>()): Generator<object> {
  if (!isObject(one) || !isObject(other) || seen.has(one)) return;
  seen.add(one);
  for (const name of Object.keys(one)) {
    const [part, twin] = [one, other].map((it) => Object.getOwnPropertyDescriptor(it, name)?.value as unknown);
    if (part === twin && isObject(part) && (isFilledLiteral(part) || copyIfPossible(part) === part)) yield part;
    else yield* sharedConstants(part, twin, seen);
  }
}

function isObject(value: unknown): value is object {
  return Object(value) === value;
}

function isFilledLiteral(value: object): boolean {
  return Object.getPrototypeOf(value) === Object.prototype && Object.keys(value).length > 0;
}
