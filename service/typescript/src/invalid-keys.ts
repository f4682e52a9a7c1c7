/** Keys that a bus would refuse. A route often builds a key from its request, and an adapter then responds with 400. */

import { Refused } from "./errors.js";
import { NAME_RULE, isName } from "./events.js";

export const KEY_RULE = `${NAME_RULE}, and no \`$\` at the beginning`;
// A message shows so many characters of a key.
const SHOWN_MAX = 80;

export class InvalidKey extends Refused {
  // Programs may tell errors by their names.
  override readonly name: string = "Refused";
  // It may be personal, so a log of the error must not show it whole.
  readonly #key: unknown;

  constructor(key: unknown) {
    super(isName(key) ? "reserved" : "malformed", `${JSON.stringify(String(key).slice(0, SHOWN_MAX))} cannot be a key; ${KEY_RULE}`);
    this.#key = key;
  }

  /** Whether the key would be valid with harmless texts in the place of those in this JSON value. */
  isFaultOf(given: unknown): boolean {
    if (typeof this.#key !== "string") return false;
    let key = this.#key;
    for (const text of [...textsIn(given)].sort((a, b) => b.length - a.length)) {
      if (text !== "" || key === "") key = key.replaceAll(text, "x");
      if (isWritable(key)) return true;
    }
    return false;
  }
}

export function checkWrittenKey(key: string): void {
  if (!isWritable(key)) throw new InvalidKey(key);
}

function isWritable(key: string): boolean {
  return isName(key) && !key.startsWith("$");
}

function* textsIn(given: unknown): Generator<string> {
  // A set that grows is iterated to its end, and takes no object twice.
  const values = new Set([given]);
  for (const value of values) {
    if (typeof value === "string") yield value;
    else if (value instanceof Uint8Array) yield Buffer.from(value).toString();
    else if (Array.isArray(value)) for (const item of value) values.add(item);
    else if (typeof value === "object" && value !== null) for (const [name, item] of Object.entries(value)) values.add(name).add(item);
  }
}
