/** Copies states, and estimates how much memory they take. Both need to see all that a value holds. */

import { types as is } from "node:util";

// What V8 takes for an object or a text, and for each thing that an object refers to.
const [HEAD_BYTES, SLOT_BYTES] = [32, 16];
// A private field in the source of a class, also after a compiler has rewritten it.
const PRIVATE_FIELD = /\.#[\p{L}_$]|private(?:Field|Get)/iu;

const prototypesThatHide = new WeakMap<object, boolean>();

/** A deep copy that keeps classes, and parts that are referred to twice. Throws if the value hides some of its contents. */
export function copyOf<T>(value: T, copies = new Map<unknown, object>()): T {
  if (typeof value === "function") throw new TypeError("a function may hide a state");
  if (typeof value !== "object" || value === null || isTemporal(value)) return value;
  if (copies.has(value)) return copies.get(value) as T;
  if (hidesContents(value)) throw new TypeError("an object hides its contents");
  const [copy, prototype] = [shellOf(value), Object.getPrototypeOf(value) as object | null];
  copies.set(value, copy);
  if (is.isMap(value) && is.isMap(copy)) for (const [key, item] of value) copy.set(copyOf(key, copies), copyOf(item, copies));
  if (is.isSet(value) && is.isSet(copy)) for (const item of value) copy.add(copyOf(item, copies));
  for (const name of is.isTypedArray(value) ? [] : Reflect.ownKeys(value)) {
    const field = Object.getOwnPropertyDescriptor(value, name) as PropertyDescriptor;
    if (!("value" in field)) throw new TypeError("a getter may hide a state");
    // Libraries of decimals give each number a `constructor` of its own.
    if (name !== "constructor" || typeof field.value !== "function") field.value = copyOf(field.value as unknown, copies);
    Object.defineProperty(copy, name, field);
  }
  return Object.setPrototypeOf(copy, prototype) as T;
}

/** The bytes of a value and of all that it refers to. Counting stops at `limit`. An object that hides its contents has `hiddenBytes`. */
export function sizeOf(value: unknown, limit = Infinity, hiddenBytes = 0): number {
  const [pending, seen] = [[value], new Set<object>()];
  let size = 0;
  while (pending.length > 0 && size < limit) {
    const part = pending.pop();
    size += SLOT_BYTES;
    if (typeof part === "string") size += HEAD_BYTES + part.length;
    if (typeof part !== "object" || part === null || seen.has(part) || isTemporal(part)) continue;
    seen.add(part);
    size += hidesContents(part) ? hiddenBytes : HEAD_BYTES;
    if (is.isTypedArray(part)) size += part.byteLength;
    else if (Array.isArray(part) || is.isMap(part) || is.isSet(part)) for (const item of part) pending.push(item);
    else {
      for (const [name, item] of Object.entries(part)) {
        size += name.length;
        pending.push(item);
      }
    }
  }
  return Math.min(size, limit);
}

/** An object of the same built-in kind, without what it refers to. */
function shellOf(value: object): object {
  if (Array.isArray(value)) return [];
  if (is.isMap(value)) return new Map();
  if (is.isSet(value)) return new Set();
  return is.isDate(value) || is.isTypedArray(value) ? structuredClone(value) : {};
}

/** Such a value never changes. */
function isTemporal(value: object): boolean {
  return String((value as Record<symbol, unknown>)[Symbol.toStringTag]).startsWith("Temporal.");
}

function hidesContents(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (is.isProxy(value)) return true;
  if (prototype === null || prototype === Object.prototype || prototype === Array.prototype) return false;
  let hides = prototypesThatHide.get(prototype);
  if (hides === undefined) prototypesThatHide.set(prototype, (hides = hasUnknownSlots(value) || hasPrivateFields(prototype)));
  return hides;
}

/** Whether it is of a built-in kind that `shellOf` does not know, such as a `WeakMap`. */
function hasUnknownSlots(value: object): boolean {
  if (Array.isArray(value) || is.isMap(value) || is.isSet(value) || is.isDate(value) || is.isTypedArray(value)) return false;
  const kind = Object.prototype.toString.call(value);
  return kind !== "[object Object]" && kind !== "[object Decimal]";
}

function hasPrivateFields(prototype: object | null): boolean {
  return prototype !== null && (PRIVATE_FIELD.test(String(prototype.constructor)) || hasPrivateFields(Object.getPrototypeOf(prototype) as object | null));
}
