/** The options and the outcome of `decide`. */

import type { Receipt } from "./events.js";
import type { KeptResponse } from "./kept-responses.js";

export interface DecideOptions {
  /** All calls with the same one have the outcome of the first. */
  id?: string;
  /** The headers of these names. The events continue a valid trace, and any other is ignored. */
  traceparent?: string | string[] | null;
  tracestate?: string | string[] | null;
}

/**
 * The outcome of a decision whose result is kept. `result` is what the decision has returned, after a trip through JSON.
 * A repeat has none if it was forgotten with a person, or if the first call has kept none.
 */
export type Decided<Result = unknown> = {
  /** Those of the events that it has emitted. */
  readonly receipts: Receipt[];
  /** Where its commit ends. Give it to `ReadModel.reached`. */
  readonly position: number;
  readonly isRepeat: boolean;
  /** @internal An adapter gets this in the place of a result. */
  readonly response?: KeptResponse;
} & ({ readonly hasResult: true; readonly result: Result } | { readonly hasResult: false; readonly result?: undefined });
