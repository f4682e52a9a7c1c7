/**
 * Whether a call may have taken effect although its last status does not say so.
 *
 * A refusal is certain only if the courier can account for all earlier attempts. A call is in doubt if:
 *
 * - an attempt of this courier may have acted;
 * - the bus has counted a delivery that this courier has not seen. Its receiver may have crashed, or may still be calling;
 * - it was in the log when the bus started, since the counts of deliveries are not durable.
 *
 * The last two do not count if the bus says that the call is *untried*: no courier has had it, or each gave it back with no attempt
 * that may have acted.
 *
 * A call is *asked again* if an earlier call of its key has the same idempotency key, or if a restore may have lost such a call.
 * Its refusals are in doubt too, except 402: that is the result of the payment under this idempotency key.
 *
 * Some repeats cannot be seen: a call on another key or in another log may share the idempotency key. So every 409 is retried
 * a few times, and is certain only if it lasts. Any bus but a log's first may run on a restored store. So for a while after
 * the courier has met it, 400, 401, 403, 409 and 422 are in doubt: an outside gives those without repeating the key's result.
 * If the courier has noticed a restore, that holds for a day.
 *
 * Some providers say 422 for "still at work", and most for "invalid". So it is retried only on a repeat or after a 409, and
 * only a few times.
 */

import type { Requested } from "./calls.js";
import type { Token, Welcome } from "./frames.js";
import type { Delivery } from "./lanes.js";
import type { Reply } from "./outside.js";

/** For so long after a restore, handlers are taken to ask for lost calls again. */
const AFTER_RESTORE_MS = 600_000;
/** Many providers remember an idempotency key for so long. Until then, a backlog or a customer may ask for a lost call again. */
const KEY_LIFETIME_MS = 86_400_000;
/** A 409 or 422 lasts if so many attempts get it, which takes 12 to 26 s. */
const CONFLICTS_MAX = 8;
const PAYMENT_DECLINED = 402;
/** The attribute of a delivery whose call is untried. Its value is the `attempt` of that delivery. */
const UNTRIED = "dacapountried";

/** What a courier knows of the time before its bus. Times are on the monotonic clock. */
export class BusPast {
  /** A former bus may have delivered the calls up to this position. */
  inherited = 0;
  newUntil = -Infinity;
  restoredUntil = -Infinity;
  private term = 0;

  noteWelcome({ term, position }: Welcome): void {
    if (term !== this.term && term > 1) this.newUntil = Math.max(this.newUntil, performance.now() + AFTER_RESTORE_MS);
    [this.inherited, this.term] = [position, term];
  }

  noteRestore(): void {
    this.restoredUntil = performance.now() + AFTER_RESTORE_MS;
    this.newUntil = performance.now() + KEY_LIFETIME_MS;
  }
}

export class Doubt {
  /** True until a delivery shows that it is the first. */
  mayHaveActed = true;
  /** Undefined until the earlier calls of its key are read. */
  isAskedAgain?: boolean;
  private lastToken?: Token;
  private followsNewBus = false;
  private conflicts = 0;
  /** Attempts that got 422. */
  private unprocessed = 0;

  /** Whether the next courier may take this call as new. */
  get isUntried(): boolean {
    return !this.isRepeat && this.conflicts === 0;
  }

  retriesConflict(status?: number): boolean {
    if (status === 422) return (this.isRepeat || this.conflicts > 0) && this.unprocessed < CONFLICTS_MAX;
    return status === 409 && (this.isRepeat || this.conflicts < CONFLICTS_MAX);
  }

  private get isRepeat(): boolean {
    return this.mayHaveActed || this.isAskedAgain === true;
  }

  noteDelivery({ token, event, previous }: Delivery, bus: BusPast): void {
    const last = this.lastToken;
    this.lastToken = token;
    const isUntried = event.attributes?.[UNTRIED] === String(token.attempt);
    if (last) {
      const isNext = token.term === last.term && token.attempt === last.attempt + 1;
      this.mayHaveActed ||= !isNext && !isUntried;
      return;
    }
    this.mayHaveActed = (token.attempt > 1 || event.position <= bus.inherited) && !isUntried;
    this.followsNewBus = performance.now() < bus.newUntil;
    if (performance.now() < bus.restoredUntil) this.isAskedAgain = true;
    else if (previous === 0) this.isAskedAgain = false;
  }

  noteReply(requested: Requested, { status, sent }: Reply): void {
    if (status === 409) this.conflicts++;
    if (status === 422) this.unprocessed++;
    if (!status) {
      this.mayHaveActed ||= sent === "perhaps";
    } else if (![401, 403, 425, 429].includes(status)) {
      // 302 and 303 often lead to the result of a POST. 424 says that a system behind the outside has failed, as 502 does.
      this.mayHaveActed ||= status < 300 || [302, 303, 424].includes(status) || !isFinal(requested, status);
    }
  }

  dependsOnEarlierCalls(status?: number): boolean {
    return status !== PAYMENT_DECLINED && !this.mayHaveActed && this.isAskedAgain === undefined;
  }

  isInDoubt(status?: number): boolean {
    if (!status) return true;
    if (status < 300) return false;
    if (status === PAYMENT_DECLINED) return this.mayHaveActed;
    if ([400, 401, 403, 409, 422].includes(status) && this.followsNewBus) return true;
    return status === 409 ? this.retriesConflict(status) : this.isRepeat || this.conflicts > 0;
  }
}

export function isFinal({ call: { retry_on = [] } }: Requested, status?: number): boolean {
  return status !== undefined && status < 500 && ![408, 425, 429, ...retry_on].includes(status);
}
