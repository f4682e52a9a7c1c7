/** The response to a request, in the form in which the log keeps it. */

import { Declined } from "./errors.js";
import { stringify } from "./exact.js";

/** The name is in lower case. */
export type Header = [name: string, value: string];

export interface KeptResponse {
  readonly status: number;
  /** JSON. With an `encoding` it is a string, which holds the bytes of the response. */
  readonly body: string;
  readonly encoding?: "text" | "base64";
  /** Those that the decision has set. */
  readonly headers?: Header[];
  /** The decision has thrown it. */
  readonly isRefusal?: true;
  /** Only its status is left. */
  readonly isForgotten?: true;
  /** Starts the work that the decision has left for after its commit. A response from the log has none. */
  readonly followUp?: () => void;
}

/** The result of an adapter's decision. It is finished only when the step has ended, since the step may still wait for reads. */
export abstract class PendingResponse {
  abstract finish(): KeptResponse;
}

/** A refusal with all that the log keeps of it. */
export class KeptRefusal extends Declined {
  // Cookies are secrets, so a log of the error must not show them.
  readonly #headers?: Header[];
  readonly #isRepeat: boolean;

  constructor({ message, data, status }: Pick<Declined, "message" | "data" | "status">, headers: Header[] | undefined, isRepeat: boolean) {
    super(message, { data, status });
    this.#headers = headers?.length ? headers : undefined;
    this.#isRepeat = isRepeat;
  }

  get keptHeaders(): Header[] | undefined {
    return this.#headers;
  }

  get isRepeat(): boolean {
    return this.#isRepeat;
  }
}

export function responseOfRefusal(declined: Declined): KeptResponse {
  const headers = declined instanceof KeptRefusal ? declined.keptHeaders : undefined;
  return { status: declined.status, body: stringify({ error: declined.message, data: declined.data }), headers, isRefusal: true };
}

/** A client repeats a request that got such a status, so its response must not be kept. */
export function isPassing(status: number): boolean {
  return status >= 500 || status === 408 || status === 425 || status === 429;
}
