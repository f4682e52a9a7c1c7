"""Calls whose 2xx came with a body that broke off or was late.

* Such a call is asked again if that is safe: it only reads, or its outside remembers the idempotency key.
* It is done whatever follows. Unless a repeat brings a whole 2xx, its response has the first status and an empty body.
* Its courier keeps the delivery between attempts, since no other would know that it is done.
* A provider may break every body. So the third broken one ends the call.
"""

from dataclasses import dataclass

from .calls import Outcome
from .doubt import is_final
from .events import Frame
from .key_lifetime import only_reads
from .outside import Reply

BROKEN_BODIES_MAX = 3


@dataclass(slots=True)
class BrokenBodies:
    """Those of one call."""

    first: Outcome | None = None
    count: int = 0

    def asks_again(self, call: Frame, reply: Reply, key_lifetime: float | None) -> bool:
        """Counts a reply if it is a broken 2xx. Returns whether the call is repeated for its body."""
        is_done = reply.outcome.succeeded and is_final(call, reply.outcome.status)
        is_safe = only_reads(call) or bool(key_lifetime)
        if not (is_done and reply.is_broken and is_safe):
            return False
        self.first, self.count = self.first or reply.outcome, self.count + 1
        return self.count < BROKEN_BODIES_MAX

    def response(self, last: Outcome) -> Outcome:
        """The response to a call that has ended with `last`."""
        is_whole = last.succeeded and self.count < BROKEN_BODIES_MAX
        return self.first if self.first and not is_whole else last
