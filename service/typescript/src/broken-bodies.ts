/**
 * Calls whose 2xx came with a body that broke off or was late.
 *
 * - Such a call is asked again if that is safe: it only reads, or its outside remembers the idempotency key.
 * - It is done whatever follows. Unless a repeat brings a whole 2xx, its response has the first status and an empty body.
 * - Its courier keeps the delivery between attempts, since no other would know that it is done.
 * - A provider may break every body. So the third broken one ends the call.
 */

import { type Outcome, type Requested, effectOf } from "./calls.js";
import { isFinal } from "./doubt.js";
import { onlyReads } from "./key-lifetime.js";
import type { Reply } from "./outside.js";

const BROKEN_BODIES_MAX = 3;

/** Those of one call. */
export class BrokenBodies {
  first?: Outcome;
  private count = 0;

  /** Counts a reply if it is a broken 2xx. Returns whether the call is repeated for its body. */
  asksAgain(requested: Requested, reply: Reply, keyLifetimeMs = 0): boolean {
    const isDone = effectOf(reply) === "done" && isFinal(requested, reply.status);
    const isSafe = onlyReads(requested) || keyLifetimeMs > 0;
    if (!(isDone && reply.isBroken && isSafe)) return false;
    this.first ??= reply;
    return ++this.count < BROKEN_BODIES_MAX;
  }

  /** The response to a call that has ended with `last`. */
  response(last: Outcome): Outcome {
    const isWhole = effectOf(last) === "done" && this.count < BROKEN_BODIES_MAX;
    return this.first && !isWhole ? this.first : last;
  }
}
