"""Whether a call may have taken effect although its last status does not say so.

A refusal is certain only if the courier can account for all earlier attempts. A call is in doubt if:

* an attempt of this courier may have acted;
* the bus has counted a delivery that this courier has not seen. Its receiver may have crashed, or may still be calling;
* it was in the log when the bus started, since the counts of deliveries are not durable.

The last two do not count if the bus says that the call is *untried*: no courier has had it, or each gave it back with no attempt
that may have acted.

A call is *asked again* if an earlier call of its key has the same idempotency key, or if a restore may have lost such a call.
Its refusals are in doubt too, except 402: that is the result of the payment under this idempotency key.

Some repeats cannot be seen: a call on another key or in another log may share the idempotency key. So every 409 is retried
a few times, and is certain only if it lasts. Any bus but a log's first may run on a restored store. So for a while after
the courier has met it, 400, 401, 403, 409 and 422 are in doubt: an outside gives those without repeating the key's result.
If the courier has noticed a restore, that holds for a day.

Some providers say 422 for "still at work", and most for "invalid". So it is retried only on a repeat or after a 409, and
only a few times.
"""

import math
import time
from dataclasses import dataclass

from .events import Frame
from .lanes import Delivery
from .outside import Reply

# For so many seconds after a restore, handlers are taken to ask for lost calls again.
AFTER_RESTORE = 600.0
# Many providers remember an idempotency key for so long. Until then, a backlog or a customer may ask for a lost call again.
KEY_LIFETIME = 86_400.0
# A 409 or 422 lasts if so many attempts get it, which takes 12 to 26 s.
CONFLICTS_MAX = 8
PAYMENT_DECLINED = 402
# The attribute of a delivery whose call is untried. Its value is the `attempt` of that delivery.
UNTRIED = "dacapountried"


@dataclass(slots=True)
class BusPast:
    """What a courier knows of the time before its bus. Times are on the monotonic clock."""

    inherited: int = 0
    """A former bus may have delivered the calls up to this position."""
    term: int = 0
    new_until: float = -math.inf
    restored_until: float = -math.inf

    def note_welcome(self, welcome: Frame) -> None:
        if welcome["term"] not in (1, self.term):
            self.new_until = max(self.new_until, time.monotonic() + AFTER_RESTORE)
        self.inherited, self.term = welcome["position"], welcome["term"]

    def note_restore(self) -> None:
        self.restored_until = time.monotonic() + AFTER_RESTORE
        self.new_until = time.monotonic() + KEY_LIFETIME


@dataclass(slots=True)
class Doubt:
    may_have_acted: bool = True
    """True until a delivery shows that it is the first."""
    is_asked_again: bool | None = None
    """None until the earlier calls of its key are read."""
    last_token: Frame | None = None
    follows_new_bus: bool = False
    conflicts: int = 0
    unprocessed: int = 0
    """Attempts that got 422."""

    @property
    def is_repeat(self) -> bool:
        return self.may_have_acted or self.is_asked_again is True

    @property
    def is_untried(self) -> bool:
        """Whether the next courier may take this call as new."""
        return not self.is_repeat and self.conflicts == 0

    def retries_conflict(self, status: int | None) -> bool:
        if status == 422:
            return (self.is_repeat or self.conflicts > 0) and self.unprocessed < CONFLICTS_MAX
        return status == 409 and (self.is_repeat or self.conflicts < CONFLICTS_MAX)

    def note_delivery(self, delivery: Delivery, bus: BusPast) -> None:
        token, last = delivery.token, self.last_token
        self.last_token = token
        is_untried = delivery.event.attributes.get(UNTRIED) == str(token["attempt"])
        if last:
            is_next = token["term"] == last["term"] and token["attempt"] == last["attempt"] + 1
            self.may_have_acted |= not is_next and not is_untried
            return
        self.may_have_acted = (token["attempt"] > 1 or delivery.event.position <= bus.inherited) and not is_untried
        self.follows_new_bus = time.monotonic() < bus.new_until
        if time.monotonic() < bus.restored_until:
            self.is_asked_again = True
        elif delivery.previous == 0:
            self.is_asked_again = False

    def note_reply(self, call: Frame, reply: Reply) -> None:
        status = reply.outcome.status
        if status == 409:
            self.conflicts += 1
        elif status == 422:
            self.unprocessed += 1
        if status is None:
            self.may_have_acted |= reply.sent == "perhaps"
        elif status not in (401, 403, 425, 429):
            # 302 and 303 often lead to the result of a POST. 424 says that a system behind the outside has failed, as 502 does.
            self.may_have_acted |= status < 300 or status in (302, 303, 424) or not is_final(call, status)

    def depends_on_earlier_calls(self, status: int | None) -> bool:
        return status != PAYMENT_DECLINED and not self.may_have_acted and self.is_asked_again is None

    def is_in_doubt(self, status: int | None) -> bool:
        if status is None:
            return True
        if status < 300:
            return False
        if status == PAYMENT_DECLINED:
            return self.may_have_acted
        if status in (400, 401, 403, 409, 422) and self.follows_new_bus:
            return True
        return self.retries_conflict(status) if status == 409 else self.is_repeat or self.conflicts > 0


def is_final(call: Frame, status: int | None) -> bool:
    return status is not None and status < 500 and status not in (408, 425, 429, *call.get("retry_on", ()))
