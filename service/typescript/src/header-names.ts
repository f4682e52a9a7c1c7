/**
 * The headers that a service names for an outside: the one for the idempotency key, and those of responses that it keeps.
 *
 * A response may carry cookies and tokens, and the log keeps an outcome for ever. So no header is kept unasked.
 */

import type { IncomingMessage } from "node:http";

import { TOKEN, flawOfHeaders } from "./calls.js";
import { listed } from "./events.js";

/** The attribute of a call that names another header for its key. Only the simulator reads it. */
export const KEY_HEADER = "dacapokeyheader";
const IDEMPOTENCY_KEY = "idempotency-key";
// With these two limits, an outcome fits into one event, however much has to be escaped.
const KEPT_HEADERS_MAX = 8;
const KEPT_CHARS_MAX = 2048;

/** The names are in lower case. */
export class HeaderNames {
  readonly key?: string;
  private readonly ofResponses: string[];

  constructor(key?: string, ofResponses?: readonly string[]) {
    this.key = key?.toLowerCase();
    this.ofResponses = listed(ofResponses).map((name) => name.toLowerCase());
  }

  /** The header that carries the idempotency key. */
  get ofKey(): string {
    return this.key ?? IDEMPOTENCY_KEY;
  }

  flaw(): string | undefined {
    if (this.ofKey !== IDEMPOTENCY_KEY && flawOfHeaders({ [this.ofKey]: "" })) {
      return `"${this.ofKey}" cannot carry its idempotency key; name a header such as PayPal-Request-Id`;
    }
    const invalid = this.ofResponses.find((name) => !TOKEN.test(name));
    if (invalid !== undefined) return `"${invalid}" is no name of a header; use letters, digits and dashes`;
    const count = this.ofResponses.length;
    return count > KEPT_HEADERS_MAX ? `it keeps ${count} headers of responses, the limit is ${KEPT_HEADERS_MAX}; name fewer` : undefined;
  }

  /** What an outcome keeps of a response's headers, if anything. Repeated ones are joined by commas. */
  kept(response: IncomingMessage, warn: (text: string) => void): Record<string, string> | undefined {
    const kept: [string, string][] = [];
    for (const name of this.ofResponses) {
      const value = response.headersDistinct[name]?.join(", ");
      if (value === undefined) continue;
      if (value.length <= KEPT_CHARS_MAX) kept.push([name, value]);
      else warn(`the header ${name} of a response is not kept: it has over ${KEPT_CHARS_MAX} characters`);
    }
    return kept.length > 0 ? Object.fromEntries(kept) : undefined;
  }
}
