/** Copies states, and estimates how much memory they take. Both need to see all that a value holds. */

import { types as is } from "node:util";

import { Decimal } from "./exact.js";

// What V8 takes for an object or a text, and for each thing that an object refers to.
const [HEAD_BYTES, SLOT_BYTES] = [32, 16];
// A private field in the source of a class, also after a compiler has rewritten it.
const PRIVATE_FIELD = /\.#[\p{L}_$]|private(?:Field|Get)/iu;

type Fields = Record<PropertyKey, unknown>;
/** The copy of each object that was met so far. */
type Copies = Map<object, object>;

const prototypesThatHide = new WeakMap<object, boolean>();
/** Objects that are known to be deeply frozen, so that a large one is walked only once. */
const immutables = new WeakSet<object>();
/** By the prototype of their class. */
const staticInstances = new WeakMap<object, Set<unknown>>();

/**
 * A deep copy that keeps classes, and parts that are referred to twice. Parts that cannot change are shared.
 * Throws if the value hides some of its contents.
 */
export function copyOf<T>(value: T, copies?: Copies): T {
  if (typeof value === "function" && !copies?.has(value)) throw new TypeError("a function may hide a state");
  if (typeof value !== "object" || value === null || isImmutable(value)) return value;
  copies ??= new Map();
  return (copies.get(value) ?? copyOfPlain(value, copies) ?? copyOfAny(value, copies)) as T;
}

/** A copy, or the value itself if it cannot be copied. `copies` may say what stands for some of its parts. */
export function copyIfPossible<T>(value: T, copies?: Copies): T {
  try {
    return copyOf(value, copies);
  } catch {
    return value;
  }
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

/** The fast way, for an array or an object literal that has only ordinary members. Nothing for any other object. */
function copyOfPlain(value: object, copies: Copies): object | undefined {
  if (is.isProxy(value) || !Object.isExtensible(value)) return undefined;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Array.prototype && Array.isArray(value) && Object.values(value).length === value.length) {
    const items: unknown[] = value.slice();
    copies.set(value, items);
    for (let n = 0; n < items.length; n++) items[n] = copyOf(items[n], copies);
    return items;
  }
  if (prototype !== Object.prototype || Object.getOwnPropertySymbols(value).length > 0) return undefined;
  const [names, copy]: [string[], Fields] = [Object.getOwnPropertyNames(value), {}];
  copies.set(value, copy);
  for (const name of names) {
    const field = Object.getOwnPropertyDescriptor(value, name) as PropertyDescriptor;
    // An assignment to `__proto__` would set the prototype.
    if (field.writable && field.enumerable && name !== "__proto__") copy[name] = copyOf(field.value as unknown, copies);
    else copyField(value, name, copy, copies);
  }
  return copy;
}

function copyOfAny(value: object, copies: Copies): object {
  if (hidesContents(value)) throw new TypeError("an object hides its contents");
  const copy = shellOf(value);
  copies.set(value, copy);
  if (is.isMap(value) && is.isMap(copy)) for (const [key, item] of value) copy.set(copyOf(key, copies), copyOf(item, copies));
  if (is.isSet(value) && is.isSet(copy)) for (const item of value) copy.add(copyOf(item, copies));
  for (const name of is.isTypedArray(value) ? [] : Reflect.ownKeys(value)) copyField(value, name, copy, copies);
  Object.setPrototypeOf(copy, Object.getPrototypeOf(value) as object | null);
  return Object.isExtensible(value) ? copy : Object.preventExtensions(copy);
}

function copyField(value: object, name: PropertyKey, copy: object, copies: Copies): void {
  const field = Object.getOwnPropertyDescriptor(value, name) as PropertyDescriptor;
  if (!("value" in field)) throw new TypeError("a getter may hide a state");
  // Libraries of decimals give each number a `constructor` of its own.
  if (name !== "constructor" || typeof field.value !== "function") field.value = copyOf(field.value as unknown, copies);
  Object.defineProperty(copy, name, field);
}

/** Whether nothing can change the value, nor anything that it refers to. */
function isImmutable(value: unknown, ancestors?: object[]): boolean {
  if (typeof value !== "object" || value === null) return typeof value !== "function";
  if (Object.isExtensible(value)) return value instanceof Decimal || isTemporal(value) || isEnumMember(value);
  if (immutables.has(value) || isEnumMember(value)) return true;
  // An object that refers to itself is copied.
  if (ancestors?.includes(value) || !Object.isFrozen(value) || hidesContents(value)) return false;
  const path = [...(ancestors ?? []), value];
  if (!partsOfFrozen(value)?.every((part) => isImmutable(part, path))) return false;
  immutables.add(value);
  return true;
}

/** Whether its class has it and others as static members, as in `static OPEN = new Status("open")`. Programs compare those by identity. */
function isEnumMember(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === null || prototype === Object.prototype || prototype === Array.prototype) return false;
  let members = staticInstances.get(prototype);
  if (!members) {
    const statics = Object.values(Object.getOwnPropertyDescriptors(prototype.constructor ?? {})).map((field) => field.value as object);
    staticInstances.set(prototype, (members = new Set(statics.filter((it) => Object.prototype.isPrototypeOf.call(prototype, it)))));
  }
  return members.size > 1 && members.has(value);
}

/** What a frozen object refers to. Nothing if it can still change. */
function partsOfFrozen(value: object): unknown[] | undefined {
  if (Array.isArray(value)) return Object.values(value) as unknown[];
  // Freezing does not protect the entries of a map or a set. Immer does, by replacing their methods.
  if (is.isMap(value) || is.isSet(value)) return Object.hasOwn(value, "delete") ? [...value.keys(), ...value.values()] : undefined;
  if (is.isDate(value) || is.isTypedArray(value)) return undefined;
  const fields = Reflect.ownKeys(value).map((name) => Object.getOwnPropertyDescriptor(value, name) as PropertyDescriptor);
  return fields.every((field) => "value" in field) ? fields.map((field) => field.value as unknown) : undefined;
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
  const tag = (value as Fields)[Symbol.toStringTag];
  return typeof tag === "string" && tag.startsWith("Temporal.");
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
